#!/bin/sh
# The arguments of a container are those of `dmq`, unless they start with a shell, a path or `dmq` itself.
case $1 in
dmq | sh | bash | /* | ./*) exec "$@" ;;
*) exec dmq "$@" ;;
esac
