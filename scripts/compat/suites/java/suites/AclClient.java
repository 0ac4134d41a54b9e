package suites;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import org.apache.kafka.clients.admin.DeleteAclsResult;
import org.apache.kafka.common.Endpoint;
import org.apache.kafka.common.acl.AclBinding;
import org.apache.kafka.common.acl.AclBindingFilter;
import org.apache.kafka.server.authorizer.AclCreateResult;
import org.apache.kafka.server.authorizer.AclDeleteResult;
import org.apache.kafka.server.authorizer.Action;
import org.apache.kafka.server.authorizer.AuthorizableRequestContext;
import org.apache.kafka.server.authorizer.AuthorizationResult;
import org.apache.kafka.server.authorizer.Authorizer;
import org.apache.kafka.server.authorizer.AuthorizerServerInfo;

/** Changes and returns the ACLs of a cluster, for tests that use the authorizer of a broker. */
final class AclClient implements Authorizer {
    private final Cluster cluster;

    AclClient(Cluster cluster) {
        this.cluster = cluster;
    }

    @Override
    public List<? extends CompletionStage<AclCreateResult>> createAcls(AuthorizableRequestContext context, List<AclBinding> acls) {
        cluster.withConnected(admin -> admin.createAcls(acls).all().get());
        return acls.stream().map(acl -> CompletableFuture.completedFuture(AclCreateResult.SUCCESS)).toList();
    }

    @Override
    public List<? extends CompletionStage<AclDeleteResult>> deleteAcls(AuthorizableRequestContext context, List<AclBindingFilter> filters) {
        return cluster.withConnected(admin -> {
            DeleteAclsResult deleted = admin.deleteAcls(filters);
            List<CompletableFuture<AclDeleteResult>> results = new ArrayList<>();
            for (AclBindingFilter filter : filters) {
                List<AclDeleteResult.AclBindingDeleteResult> bindings = deleted.values().get(filter).get().values().stream()
                    .map(result -> new AclDeleteResult.AclBindingDeleteResult(result.binding())).toList();
                results.add(CompletableFuture.completedFuture(new AclDeleteResult(bindings)));
            }
            return results;
        });
    }

    @Override
    public Iterable<AclBinding> acls(AclBindingFilter filter) {
        return cluster.withConnected(admin -> admin.describeAcls(filter).values().get());
    }

    @Override
    public List<AuthorizationResult> authorize(AuthorizableRequestContext context, List<Action> actions) {
        throw new UnsupportedOperationException("only brokers decide on permissions");
    }

    @Override
    public Map<Endpoint, ? extends CompletionStage<Void>> start(AuthorizerServerInfo server) {
        return Map.of();
    }

    @Override
    public void configure(Map<String, ?> settings) {
        // The brokers have their own settings.
    }

    @Override
    public void close() {
        // The cluster closes the client.
    }
}
