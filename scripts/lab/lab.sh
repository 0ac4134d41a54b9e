#!/usr/bin/env bash
# Runs a Docker engine or a one-node Kubernetes cluster for tests, without a registry.
#
# usage: lab.sh check                            say why this machine cannot run a lab (exit code 77)
#        lab.sh with docker|kubernetes COMMAND...  start a lab, run the command in it, delete the lab
#        LAB=DIR lab.sh docker|kubernetes        start a lab in a new or empty directory
#        LAB=DIR lab.sh run COMMAND...           run a command next to the engine or the cluster
#        LAB=DIR lab.sh down                     stop all processes of the lab, and delete DIR
#
# These also work inside a lab:
#        LAB=DIR lab.sh load ARCHIVE...          import images in the format of `docker save`
#        LAB=DIR lab.sh restart-docker           stop the engine and its containers, and start it again
#        LAB=DIR lab.sh volumes                  add empty Kubernetes volumes until 12 are available
#
# A lab has its own network, mount, PID, IPC, UTS and cgroup namespaces. It has no route to other
# networks, so it cannot pull images. With cgroup v1, its cgroups are below those of the caller. With
# v2, its cgroup is below the nearest one that enables the controllers. Commands in the lab keep the
# PATH of its start, and no other variables of the caller.
#
# TOOLS      a directory to put first on PATH, with the programs that README.md lists
# DMQ        the binary, for commands in the lab
# DNS_CACHE  seconds for which CoreDNS caches a response (default 30)
# LAB_LOGS   a directory to which `with` copies the logs of the lab if the command fails
set -euo pipefail

self=$(realpath "$0")
address=10.213.0.1
namespaces=(--cgroup --net --mount --pid --ipc --uts)
unsupported=77
v2_controllers=(cpu cpuset memory pids)
PATH=${TOOLS:+$(realpath -m "$TOOLS"):}$PATH:/usr/sbin:/sbin

fail() {
    echo "lab.sh: $*" >&2
    exit 1
}

# retry SECONDS COMMAND...
retry() {
    local end=$((SECONDS + $1))
    until "${@:2}" >/dev/null 2>&1; do
        [ $SECONDS -lt $end ] || fail "timed out: ${*:2}; see $LAB/log"
        sleep 0.5
    done
}

has_v2() { [ -e /sys/fs/cgroup/cgroup.controllers ]; }

# Prints the caller's nearest cgroup that enables the controllers. Except for the root, such a cgroup
# has no processes, so it is rarely the caller's own.
v2_parent() {
    local directory controller
    directory=/sys/fs/cgroup$(sed -n 's/^0:://p' /proc/self/cgroup)
    directory=${directory%/}
    for controller in "${v2_controllers[@]}"; do
        until grep -qw "$controller" "$directory/cgroup.subtree_control"; do
            [ "$directory" != /sys/fs/cgroup ] || return 1
            directory=${directory%/*}
        done
    done
    echo "$directory"
}

# Prints the controllers of each cgroup hierarchy, and the parent for the lab's cgroup in it.
hierarchies() {
    local controllers path directory
    if has_v2; then echo "unified $(v2_parent)" && return; fi
    while IFS=: read -r _ controllers path; do
        directory=/sys/fs/cgroup/${controllers#name=}
        [ -n "$controllers" ] || directory=/sys/fs/cgroup/unified
        [ ! -d "$directory" ] || echo "${controllers:-unified} $directory${path%/}"
    done </proc/self/cgroup
}

# Prints why this machine cannot run a lab, or nothing.
obstacle() {
    [ "$(uname)" = Linux ] || { echo "the lab needs Linux" && return; }
    [ "$(id -u)" = 0 ] || { echo "the lab needs root" && return; }
    local controller directory error
    if has_v2; then
        v2_parent >/dev/null ||
            { echo "the lab needs ${v2_controllers[*]/#/+} in /sys/fs/cgroup/cgroup.subtree_control" && return; }
    else
        for controller in cpu cpuacct cpuset memory devices freezer pids; do
            grep -Eq "^[0-9]+:([a-z_]+,)*${controller}[,:]" /proc/self/cgroup ||
                { echo "the lab needs the cgroup controller $controller" && return; }
        done
    fi
    while read -r _ directory; do
        [ -w "$directory" ] || { echo "the lab may not create a cgroup in $directory" && return; }
    done < <(hierarchies)
    error=$(unshare "${namespaces[@]}" --fork --mount-proc true 2>&1) ||
        { echo "the lab may not create namespaces: $error" && return; }
    grep -qw overlay /proc/filesystems || { echo "the lab needs the file system overlay" && return; }
    [ "$(stat --file-system --format %T "$1")" != overlayfs ] ||
        echo "the lab cannot store images in $1, an overlay file system; set TMPDIR"
}

# check DIRECTORY
check() {
    local reason
    reason=$(obstacle "$1")
    [ -z "$reason" ] || { echo "$reason" && exit $unsupported; }
}

# The process id alone could belong to another process by now.
is_running() {
    local pid
    pid=$(cat "$LAB/pid" 2>/dev/null) && grep -qzxF -- "$LAB" "/proc/$pid/cmdline" 2>/dev/null &&
        grep -qzxF -- --init "/proc/$pid/cmdline"
}

run() {
    if [ "${INSIDE_LAB:-}" = "$LAB" ]; then
        "$@"
        return
    fi
    is_running || fail "no lab runs in $LAB"
    local variables
    mapfile -t variables <"$LAB/variables"
    (
        # With the mount option nsdelegate, a process cannot move into the lab's cgroup from within.
        if has_v2; then join_cgroups /processes; fi
        exec nsenter --target "$(cat "$LAB/pid")" "${namespaces[@]}" \
            env -i --default-signal --chdir="$PWD" "${variables[@]}" "$@"
    )
}

# join_cgroups [/CHILD]
join_cgroups() {
    local group
    while read -r _ group; do echo $BASHPID >"$group${1:-}/cgroup.procs"; done <"$LAB/cgroups"
}

# start docker|kubernetes
start() {
    case $LAB in /run/* | /var/lib/* | /var/log/* | /etc/*) fail "the lab hides $LAB; choose another LAB" ;; esac
    [ -z "$(ls -A "$LAB" 2>/dev/null)" ] || fail "$LAB is not empty"
    check "$(dirname "$LAB")"
    local program programs=(containerd ctr runc iptables ip)
    case $1 in
    docker) programs+=(dockerd docker) ;;
    kubernetes) programs+=(etcd coredns kube-{apiserver,controller-manager,scheduler,proxy} kube{let,ctl} jq openssl busybox) ;;
    *) fail "the kind of lab is $1; use docker or kubernetes" ;;
    esac
    for program in "${programs[@]}"; do command -v "$program" >/dev/null || fail "$program is missing"; done

    mkdir -p "$LAB" && chmod 700 "$LAB" && echo "$1" >"$LAB/kind"
    trap clean_up EXIT
    trap 'exit 130' INT
    trap 'exit 143' TERM HUP
    mkdir "$LAB"/{log,var-lib,etc,etc-work}
    printf '%s\n' LAB="$LAB" INSIDE_LAB="$LAB" HOME="$LAB" KUBECONFIG="$LAB/kubeconfig" PATH="$PATH" \
        DMQ="${DMQ:+$(realpath "$DMQ")}" DNS_CACHE="${DNS_CACHE:-30}" LANG=C.UTF-8 >"$LAB/variables"
    create_cgroups
    setsid --fork "$self" --enter "$LAB" </dev/null >"$LAB/log/init.log" 2>&1
    retry 60 test -e "$LAB/ready"
    interruptible run "$self" --call "start_$1"
}

# Bash runs a trap only after the command in the foreground has ended.
interruptible() {
    "$@" <&0 &
    wait $!
}

clean_up() {
    local status=$?
    trap '' INT TERM HUP
    if [ $status != 0 ] && [ -n "${LAB_LOGS:-}" ]; then
        mkdir -p "$LAB_LOGS" && cp -r "$LAB/log/." "$LAB_LOGS" && echo "The logs of the lab are in $LAB_LOGS" >&2
    elif [ $status != 0 ] && [ ! -e "$LAB/started" ]; then
        tail -n 5 "$LAB"/log/*.log >&2
    fi || true
    down
}

create_cgroups() {
    local name controllers parent file
    name=dmq-lab-$(cat /proc/sys/kernel/random/uuid)
    while read -r controllers parent; do
        echo "$controllers $parent/$name" >>"$LAB/cgroups"
        mkdir "$parent/$name"
        if [[ ,$controllers, = *,cpuset,* ]]; then
            for file in cpus mems; do cat "$parent/cpuset.$file" >"$parent/$name/cpuset.$file"; done
        fi
        # By default, all processes of the lab together would get the CPU time of one process.
        if [[ ,$controllers, = *,cpu,* ]]; then echo $((8 * 1024)) >"$parent/$name/cpu.shares"; fi
        if has_v2; then echo $((8 * 100)) >"$parent/$name/cpu.weight" && mkdir "$parent/$name/processes"; fi
    done < <(hierarchies)
}

enter() {
    join_cgroups
    exec unshare --cgroup "$self" --isolate "$LAB"
}

# Runs in the new cgroup namespace. With v2, its root must be empty before it can enable controllers.
isolate() {
    if has_v2; then join_cgroups /processes; fi
    exec unshare "${namespaces[@]:1}" --propagation private --fork --kill-child "$self" --init "$LAB"
}

# The first process of the lab. All other processes, mounts and network interfaces end with it.
init() {
    [ $$ = 1 ] || fail "--init is only for the first process of a lab"
    local pid directory mount_cgroups=mount_v1
    # Until the next mount, /proc shows the ids that processes have outside the lab.
    read -r pid _ </proc/self/stat
    echo "$pid" >"$LAB/pid"
    mount -t proc proc /proc
    if has_v2; then mount_cgroups=mount_v2; fi
    mount -t sysfs sysfs /sys
    # The kubelet and the engine would change settings of the whole machine, such as kernel.panic.
    for directory in /proc/sys/{kernel,vm,fs} /sys/{module,kernel}; do
        [ ! -d "$directory" ] || mount --bind -o ro "$directory" "$directory"
    done
    $mount_cgroups
    mount -t overlay overlay -o "lowerdir=/etc,upperdir=$LAB/etc,workdir=$LAB/etc-work" /etc
    mount -t tmpfs tmpfs /run
    mount --bind "$LAB/var-lib" /var/lib
    mount --bind "$LAB/log" /var/log
    mount --make-rshared /

    hostname node-1
    ip link set lo up
    ip link add lab0 up type bridge
    ip address add $address/24 dev lab0
    ip route add 10.215.0.0/24 dev lab0
    echo 1 >/proc/sys/net/ipv4/ip_forward
    rm -f /etc/resolv.conf /etc/hosts
    echo "nameserver $address" >/etc/resolv.conf
    printf '127.0.0.1 localhost\n::1 localhost\n%s node-1\n' $address >/etc/hosts
    touch "$LAB/ready"
    while true; do sleep 3600 & wait; done
}

mount_v2() {
    mount -t cgroup2 cgroup2 /sys/fs/cgroup
    sed 's/[a-z_]\+/+&/g' /sys/fs/cgroup/cgroup.controllers >/sys/fs/cgroup/cgroup.subtree_control
}

mount_v1() {
    local controllers controller
    mount -t tmpfs tmpfs /sys/fs/cgroup
    cd /sys/fs/cgroup
    while read -r controllers _; do
        mkdir "${controllers#name=}"
        case $controllers in
        unified) mount -t cgroup2 cgroup2 unified ;;
        name=*) mount -t cgroup -o "none,$controllers" cgroup "${controllers#name=}" ;;
        *) mount -t cgroup -o "$controllers" cgroup "$controllers" ;;
        esac
        if [[ $controllers = *,* ]]; then
            for controller in ${controllers//,/ }; do ln -s "$controllers" "$controller"; done
        fi
    done <"$LAB/cgroups"
    cd /
}

# daemon PROGRAM ARGUMENT...
daemon() {
    (
        has_v2 || for group in /sys/fs/cgroup/*/; do echo $BASHPID >"$group/cgroup.procs"; done
        exec setsid --fork "$@" </dev/null >>"/var/log/$1.log" 2>&1
    )
}

start_docker() {
    local plugin path
    mkdir -p "$LAB/.docker/cli-plugins" /etc/containerd
    for plugin in docker-compose docker-buildx; do
        if path=$(command -v $plugin); then ln -s "$path" "$LAB/.docker/cli-plugins/"; fi
    done
    rm -rf /etc/docker
    cat >/etc/containerd/config.toml <<END
version = 2
disabled_plugins = ["io.containerd.grpc.v1.cri", "io.containerd.internal.v1.opt"]
END
    daemon containerd
    retry 60 ctr version
    start_engine
    touch "$LAB/started"
}

start_engine() {
    daemon dockerd --containerd /run/containerd/containerd.sock --bip 10.216.0.1/24 \
        --default-address-pool base=10.217.0.0/16,size=24
    retry 120 docker info
}

restart_engine() {
    local pid
    pid=$(cat /run/docker.pid)
    kill "$pid"
    retry 400 test ! -e "/proc/$pid"
    start_engine
}

start_kubernetes() {
    cd "$LAB"
    configure_access
    configure_node
    daemon containerd
    daemon etcd --data-dir /run/etcd --unsafe-no-fsync --log-level warn \
        --listen-client-urls http://127.0.0.1:2379 --advertise-client-urls http://127.0.0.1:2379
    daemon kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address $address \
        --cert-dir certificates --token-auth-file tokens.csv --authorization-mode RBAC \
        --service-cluster-ip-range 10.215.0.0/24 --service-account-issuer https://kubernetes.default.svc \
        --service-account-key-file accounts.key --service-account-signing-key-file accounts.key \
        --kubelet-preferred-address-types InternalIP --feature-gates PodTopologyLabelsAdmission=true
    retry 240 kubectl get --raw /readyz
    daemon kube-controller-manager --kubeconfig kubeconfig --leader-elect=false --secure-port 0 \
        --service-account-private-key-file accounts.key --root-ca-file certificates/apiserver.crt \
        --node-monitor-grace-period 5m --flex-volume-plugin-dir /var/lib/kubelet/volume-plugins \
        --pvclaimbinder-sync-period 2s
    daemon kube-scheduler --kubeconfig kubeconfig --leader-elect=false --secure-port 0
    daemon kubelet --config kubelet.yml --kubeconfig kubeconfig --node-ip $address \
        --node-labels topology.kubernetes.io/zone=a
    daemon kube-proxy --kubeconfig kubeconfig --cluster-cidr 10.214.0.0/24 --conntrack-max-per-core 0 \
        --oom-score-adj 0
    start_dns
    load_pause_image
    kubectl create namespace dmq >/dev/null
    add_volumes
    retry 240 kubectl wait --for condition=Ready node/node-1
    retry 240 kubectl get serviceaccount default
    touch "$LAB/started"
}

configure_access() {
    local token
    token=$(openssl rand -hex 16)
    echo "$token,admin,admin,system:masters" >tokens.csv
    openssl genrsa -out accounts.key 2048 2>/dev/null
    cat >kubeconfig <<END
{"apiVersion": "v1", "kind": "Config", "current-context": "lab",
 "clusters": [{"name": "lab", "cluster": {"server": "https://$address:6443",
               "certificate-authority": "$LAB/certificates/apiserver.crt"}}],
 "users": [{"name": "admin", "user": {"token": "$token"}}],
 "contexts": [{"name": "lab", "context": {"cluster": "lab", "user": "admin", "namespace": "dmq"}}]}
END
    chmod 600 kubeconfig
}

configure_node() {
    rm -rf /etc/cni
    mkdir -p /etc/containerd /etc/cni/net.d
    printf 'search cluster.local\noptions ndots:5\n' >>/etc/resolv.conf
    cat >/etc/cni/net.d/lab.conflist <<END
{"cniVersion": "0.4.0", "name": "lab", "plugins": [{"type": "bridge", "bridge": "cni0",
 "isDefaultGateway": true, "hairpinMode": true, "ipam": {"type": "host-local", "subnet": "10.214.0.0/24"}}]}
END
    # No process asks for a lower OOM score or for more open files than the caller has.
    cat >/etc/containerd/config.toml <<END
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "docker.io/library/pause:lab"
restrict_oom_score_adj = true
cni.bin_dir = "/usr/lib/cni"
END
    # syncFrequency bounds the time until a pod sees a changed Secret or ConfigMap.
    cat >kubelet.yml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
clusterDNS: [$address]
clusterDomain: cluster.local
resolvConf: ""
cgroupDriver: cgroupfs
failCgroupV1: false
failSwapOn: false
oomScoreAdj: $(cat /proc/self/oom_score_adj)
maxOpenFiles: $(ulimit -Hn)
evictionHard: {memory.available: 100Mi, nodefs.available: 0%, imagefs.available: 0%}
imageGCHighThresholdPercent: 100
volumePluginDir: /var/lib/kubelet/volume-plugins
syncFrequency: 5s
END
    # The kubelet insists on these values. It reads them from files of the lab, and the machine keeps its own.
    local setting
    for setting in kernel/panic=10 kernel/panic_on_oops=1 vm/overcommit_memory=1; do
        echo "${setting#*=}" >"/run/${setting//\//.}"
        mount --bind "/run/${setting//\//.}" "/proc/sys/${setting%=*}"
    done
}

start_dns() {
    local cache="cache $DNS_CACHE"
    [ "$DNS_CACHE" != 0 ] || cache=''
    cat >Corefile <<END
cluster.local:53 {
    bind $address
    kubernetes cluster.local {
        kubeconfig $KUBECONFIG
        ttl $DNS_CACHE
    }
    $cache
}
.:53 {
    bind $address
    template ANY ANY {
        rcode NXDOMAIN
    }
}
END
    daemon coredns -conf Corefile
}

# The first process of each pod.
load_pause_image() {
    mkdir -p pause/root
    cp "$(command -v busybox)" pause/root/sleep
    tar --create --file pause/layer.tar --directory pause/root .
    jq --null-input --arg layer "sha256:$(sha256sum pause/layer.tar | cut -d' ' -f1)" \
        --arg architecture "$(uname -m | sed 's/x86_64/amd64/; s/aarch64/arm64/')" \
        '{architecture: $architecture, os: "linux", rootfs: {type: "layers", diff_ids: [$layer]},
          config: {User: "65535", Entrypoint: ["/sleep", "2147483647"]}}' >pause/config.json
    echo '[{"Config": "config.json", "RepoTags": ["pause:lab"], "Layers": ["layer.tar"]}]' >pause/manifest.json
    tar --create --file pause.tar --directory pause manifest.json config.json layer.tar
    load pause.tar
}

# load ARCHIVE...
load() {
    local archive
    for archive in "$@"; do
        case $(cat "$LAB/kind") in
        docker) docker load --quiet --input "$archive" ;;
        kubernetes) ctr --namespace k8s.io images import "$archive" ;;
        esac >/dev/null
    done
}

# The volumes look like new ext4 file systems. None is used twice.
add_volumes() {
    local available directory
    available=$(kubectl get persistentvolumes --output json | jq '[.items[] | select(.spec.claimRef | not)] | length')
    [ "$available" -lt 12 ] || return 0
    mkdir -p /var/lib/volumes
    for _ in $(seq $((12 - available))); do
        directory=/var/lib/volumes/volume-$(openssl rand -hex 4)
        mkdir "$directory" && mkdir -m 700 "$directory/lost+found"
        cat <<END
---
{apiVersion: v1, kind: PersistentVolume, metadata: {name: ${directory##*/}},
 spec: {capacity: {storage: 1Ti}, accessModes: [ReadWriteOnce], local: {path: $directory},
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/os, operator: Exists}]}]}}}}
END
    done | kubectl create --filename - >/dev/null
}

has_stopped() { ! is_running; }

delete_cgroup() { [ ! -d "$1" ] || find "$1" -depth -type d -delete; }

down() {
    [ "${INSIDE_LAB:-}" != "$LAB" ] || fail "a lab cannot delete itself"
    [[ -e $LAB/kind && -d $LAB/etc-work ]] || fail "$LAB is not a lab"
    local group
    # A lab that is just starting has processes, but no file with their id yet.
    [ ! -e "$LAB/log/init.log" ] || (retry 5 test -s "$LAB/pid") 2>/dev/null || true
    if is_running; then
        kill -KILL "$(cat "$LAB/pid")"
        retry 120 has_stopped
    fi
    if [ -e "$LAB/cgroups" ]; then
        while read -r _ group; do
            [[ $group = /sys/fs/cgroup/* && ${group##*/} = dmq-lab-* ]] || fail "$group is not a cgroup of a lab"
            retry 120 delete_cgroup "$group"
        done <"$LAB/cgroups"
    fi
    rm -rf --one-file-system "$LAB"
}

case ${1:-} in
check) check "${TMPDIR:-/tmp}" && exit ;;
with) LAB=$(mktemp --dry-run --tmpdir dmq-lab.XXXXXXXX) ;;
--enter | --isolate | --init) LAB=$2 ;;
docker | kubernetes | run | down | load | restart-docker | volumes | --call) ;;
*) sed -n '2,/^set /s/^# \?//p' "$self" >&2 && exit 2 ;;
esac
LAB=$(realpath -m "${LAB:?set it to the directory of the lab}")

case $1 in
with)
    start "${2:?docker or kubernetes}"
    interruptible run "${@:3}"
    ;;
docker | kubernetes)
    start "$1"
    trap - EXIT
    ;;
run) run "${@:2}" ;;
down) down ;;
load) run "$self" --call load "${@:2}" ;;
restart-docker) run "$self" --call restart_engine ;;
volumes) run "$self" --call add_volumes ;;
--enter) enter ;;
--isolate) isolate ;;
--init) init ;;
--call)
    [ "${INSIDE_LAB:-}" = "$LAB" ] || fail "--call is only for processes in a lab"
    "${@:2}"
    ;;
esac
