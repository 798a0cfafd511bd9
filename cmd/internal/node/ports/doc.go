// Package ports opens and closes a node's TCP ports. It does not depend on what they serve.
//
// [Opener] gets a port's listeners. It uses the service manager's sockets if there are any (inherited_sockets.go). Otherwise it opens
// the configured address, or the next free port if a default one is in use (free_port.go).
//
// [PublicPort] is the port of the public API, and [SecondaryPort] is the admin, health or redirect port. open_files.go keeps the number of
// connections within the process's limit of open files.
package ports
