#!/usr/bin/env bash
# Packages the Helm chart in target/chart, with the image of a release as its default.
#
# usage: deploy/package/chart.sh IMAGE VERSION
set -euo pipefail
cd "$(dirname "$0")/../.."
image=${1:?the name of the image} version=${2:?a version}

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cp --recursive --dereference deploy/helm/dmq "$work"
sed -i -e '/^image:/,/^$/ { /# Build the image/d' -e "s|^  repository: .*|  repository: $image| }" "$work/dmq/values.yaml"
rm -rf target/chart
helm package "$work/dmq" --version "$version" --app-version "$version" --destination target/chart

images=$(helm template dmq "target/chart/dmq-$version.tgz" | sed -n 's/^[ -]*image: *//p' | tr -d '"' | sort -u)
if [ "$images" != "$image:$version" ]; then
    echo "the chart uses $images instead of $image:$version" >&2
    exit 1
fi
