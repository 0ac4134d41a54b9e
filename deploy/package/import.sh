#!/usr/bin/env bash
# Hands a compiled binary to GoReleaser, and refuses one that would not run on its platform.
#
# usage: deploy/package/import.sh OS_ARCH DESTINATION      The source is $DMQ_BINARIES/OS_ARCH/dmq.
set -euo pipefail
platform=$1 binary=${DMQ_BINARIES:-target/binaries}/$1/dmq

refuse() {
    echo "$binary $1; build it with deploy/package/compile.sh" >&2
    exit 1
}

[ -f "$binary" ] || refuse "does not exist"
kind=$(file --brief --dereference "$binary")
case $platform:$kind in
linux_amd64:ELF*x86-64* | linux_arm64:ELF*aarch64* | darwin_amd64:Mach-O*x86_64* | darwin_arm64:Mach-O*arm64*) ;;
*) refuse "is not a program for $platform, but: $kind" ;;
esac
if [[ $kind = ELF*interpreter* && -z ${DMQ_ALLOW_DYNAMIC:-} ]]; then
    refuse "is linked dynamically, but a release for Linux must be static"
fi
install -D --mode=755 "$binary" "$2"
