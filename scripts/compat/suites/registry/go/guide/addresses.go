// The consumer in docs/use/schemas.md becomes main.go, with these addresses instead of its own.
package main

import "os"

var bootstrap, registryURL = os.Args[1], os.Args[2]
