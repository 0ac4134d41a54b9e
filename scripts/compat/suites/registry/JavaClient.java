import static java.util.Collections.emptyList;

import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.Callable;
import org.apache.flink.avro.registry.confluent.shaded.io.confluent.kafka.schemaregistry.avro.*;
import org.apache.flink.avro.registry.confluent.shaded.io.confluent.kafka.schemaregistry.client.*;
import org.apache.flink.avro.registry.confluent.shaded.io.confluent.kafka.schemaregistry.client.rest.*;
import org.apache.flink.avro.registry.confluent.shaded.io.confluent.kafka.schemaregistry.client.rest.entities.*;
import org.apache.flink.avro.registry.confluent.shaded.io.confluent.kafka.schemaregistry.client.rest.exceptions.*;
import org.apache.flink.formats.avro.registry.confluent.ConfluentSchemaRegistryCoder;

/** Calls Confluent's Java client, which Flink's format `avro-confluent` contains. The argument is the URLs. */
public class JavaClient {
    static String urls;

    public static void main(String[] args) throws Exception {
        urls = args[0];
        versions();
        references();
        metadata();
        settings();
        deletions();
        contexts();
        flink();
    }

    /** Returns a client with empty caches, so that each call sends its request. */
    static CachedSchemaRegistryClient client() {
        return new CachedSchemaRegistryClient(urls, 10);
    }

    static String text(String name, String fields) {
        return ("{'type':'record','name':'" + name + "','namespace':'shop','fields':[" + fields + "]}").replace('\'', '"');
    }

    static AvroSchema record(String name, String fields) {
        return new AvroSchema(text(name, fields));
    }

    static void expect(Object actual, Object expected) {
        if (!Objects.equals(actual, expected)) throw new AssertionError(actual + " is not " + expected);
    }

    static void expectError(int code, Callable<?> call) throws Exception {
        try {
            throw new AssertionError(call.call() + " is not the error " + code);
        } catch (RestClientException error) {
            expect(error.getErrorCode(), code);
        }
    }

    static void versions() throws Exception {
        var subject = "java/a b+c";
        var first = record("Cart", "{'name':'id','type':'long'}");
        var second = record("Cart", "{'name':'id','type':'long'},{'name':'tax','type':'float','default':0.1}");
        var incompatible = record("Cart", "{'name':'id','type':'string'}");
        expect(client().testCompatibility(subject, first), true);
        int id = client().register(subject, first);
        expect(client().testCompatibilityVerbose(subject, second), emptyList());
        client().register(subject, second, true);
        expect(client().getSchemaById(id), first);
        expect(client().getSchemaBySubjectAndId(subject, id), first);
        expect(client().getId(subject, first), id);
        expect(client().getVersion(subject, second, true), 2);
        expect(client().getAllVersions(subject), List.of(1, 2));
        expect(client().getSchemaMetadata(subject, 1).getSchema(), first.canonicalString());
        expect(client().getLatestSchemaMetadata(subject).getSchemaType(), "AVRO");
        expect(client().getSchemas("java/", false, true), List.of(second));
        expect(client().getAllSubjectsByPrefix("java/"), List.of(subject));
        expect(client().getAllSubjectsById(id), List.of(subject));
        expect(client().getAllVersionsById(id), List.of(new SubjectVersion(subject, 1)));
        expect(new RestService(urls).getLatestVersionSchemaOnly(subject), second.canonicalString());
        expect(client().testCompatibility(subject, incompatible), false);
        expectError(40901, () -> client().register(subject, incompatible));
        expectError(40403, () -> client().getId(subject, incompatible));
        expectError(40401, () -> client().getLatestSchemaMetadata("java-absent"));

        // Java's client reads each message of a verbose test as an incompatibility.
        var promoted = record("Cart", "{'name':'id','type':'double'}");
        expect(client().testCompatibility(subject, promoted), true);
        expect(client().testCompatibilityVerbose(subject, promoted), emptyList());
    }

    static void references() throws Exception {
        var money = record("Money", "{'name':'cents','type':'long'}");
        client().register("java-money", money);
        var references = List.of(new SchemaReference("shop.Money", "java-money", 1));
        var resolved = Map.of("shop.Money", money.canonicalString());
        var bill = new AvroSchema(text("Bill", "{'name':'total','type':'Money'}"), references, resolved, null);
        int id = client().register("java-bill", bill);
        expect(client().getSchemaById(id).rawSchema(), bill.rawSchema());
        expect(new RestService(urls).getReferencedBy("java-money", 1), List.of(id));
        // A generated class has its references inlined.
        expect(client().getId("java-bill", new AvroSchema(bill.rawSchema())), id);
        var union = new AvroSchema("[\"shop.Money\"]", references, resolved, null);
        expect(client().getSchemaById(client().register("java-events", union)).rawSchema(), union.rawSchema());
        expectError(42206, () -> client().deleteSubject("java-money", false));
    }

    static void metadata() throws Exception {
        var rule = new Rule("positive", null, RuleKind.CONDITION, RuleMode.WRITE, "CEL", null, null, "true", null, null, false);
        var metadata = new Metadata(null, Map.of("major", "1"), null);
        var schema = record("Contract", "").copy(metadata, new RuleSet(null, List.of(rule)));
        int id = client().registerWithResponse("java-contract", schema, false).getId();
        expect(client().getSchemaById(id), schema);
        expect(client().getLatestWithMetadata("java-contract", Map.of("major", "1"), false).getId(), id);
    }

    static void settings() throws Exception {
        expect(client().updateCompatibility("java-settings", "FULL"), "FULL");
        expect(client().getCompatibility("java-settings"), "FULL");
        client().deleteConfig("java-settings");
        expectError(40408, () -> client().getConfig("java-settings"));
        expect(client().getCompatibility(null), "BACKWARD");
        expect(client().getMode(), "READWRITE");
        var subject = ":.java-import:a";
        expect(client().setMode("IMPORT", subject), "IMPORT");
        expect(client().register(subject, record("Imported", ""), 7, 42), 42);
        expect(client().getMode(subject), "IMPORT");
        client().deleteMode(subject);
        expect(client().getAllVersions(subject), List.of(7));
    }

    static void deletions() throws Exception {
        var schema = record("Old", "");
        client().register("java-old", schema);
        expect(client().deleteSchemaVersion("java-old", "1", false), 1);
        // Connect's converters look for the version of each record that they read.
        expect(client().getVersion("java-old", schema), 1);
        expect(client().getAllVersions("java-old", true), List.of(1));
        expect(client().deleteSubject("java-old", true), List.of(1));
    }

    static void contexts() throws Exception {
        var url = urls.split(",")[0] + "/contexts/.java";
        var schema = record("Local", "");
        expect(new CachedSchemaRegistryClient(url, 10).register("a", schema), 1);
        expect(new CachedSchemaRegistryClient(url, 10).getSchemaById(1), schema);
        expect(client().getSchemaBySubjectAndId(":.java:a", 1), schema);
    }

    static void flink() throws Exception {
        var schema = record("Row", "{'name':'at','type':['null',{'type':'int','logicalType':'date'}],'default':null}");
        var prefix = new ByteArrayOutputStream();
        new ConfluentSchemaRegistryCoder("java-rows", client()).writeSchema(schema.rawSchema(), prefix);
        var input = new ByteArrayInputStream(prefix.toByteArray());
        expect(new ConfluentSchemaRegistryCoder(client()).readSchema(input), schema.rawSchema());
    }
}
