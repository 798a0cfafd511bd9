// Package ports opens and closes a node's TCP ports. It does not depend on what they serve.
//
// [Opener] gets a port's listeners. It uses the service manager's sockets if there are any (inherited_sockets.go). Otherwise it opens
// the configured address, or the next free port if a default one is in use (free_port.go).
//
// [PublicPort] is the port of the public API, and [SecondaryPort] is the admin, health or redirect port. open_files.go keeps the number of
// connections within the process's limit of open files.
//
// Taking the next free port also applies to gossip and calls, so a second node on a machine needs no flags. The cost is that its ports
// are not known in advance, so --join should name the first node.
//
// After the public port has closed, its open connections have one more second for a last request. HTTP/1.1 can signal the end of a
// connection only in a response, so a request is lost if the server closes an idle connection just as the client sends. Together with a
// socket that another process keeps open, this second lets a node restart without losing a request.
package ports
