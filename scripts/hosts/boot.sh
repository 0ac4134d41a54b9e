#!/usr/bin/env bash
# Starts systemd as the first process of new namespaces. It cannot change the settings, devices or
# clock of the shared kernel.
#
# usage: boot.sh ROOT
set -euo pipefail

cd "$1"
mount -t proc proc proc
mount -t sysfs -o ro sysfs sys
mount -t cgroup2 cgroup2 sys/fs/cgroup
mount -t tmpfs tmpfs tmp
mount -t tmpfs -o mode=755 tmpfs run
mount -t tmpfs -o mode=755 tmpfs dev
cp -a /dev/{null,zero,full,random,urandom,tty} dev
ln -s pts/ptmx dev/ptmx
mount --bind -o ro proc/sys proc/sys
cat /proc/sys/kernel/random/uuid >run/boot-id
mount --bind run/boot-id proc/sys/kernel/random/boot_id
pivot_root . mnt
umount --lazy mnt
exec setpriv --bounding-set=-sys_time,-sys_module,-sys_boot,-sys_rawio,-audit_control,-syslog \
    env -i container=dmq-hosts /lib/systemd/systemd --unit=multi-user.target
