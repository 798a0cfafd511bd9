// Package settings loads a program's configuration, and derives from it what a node needs to start. Package loader does the parsing.
//
// [Load] returns [Settings], which adds the sections of the program's modules and the list of modules to run. The other files each
// derive one thing from it:
//   - listen_address.go: the node's address, chosen with package advertise
//   - database.go, backup.go, root_cas.go: the PostgreSQL server, the backup target and the trusted authorities
//   - brokers.go, outlets_inlets.go: the outlets and inlets
//   - smtp.go: the mail server
//   - later_releases.go: the settings of later releases, which are ignored after a rollback, and the modules of embedded nodes
//   - embedded_flags.go: the replacements for flags in an embedded node
//
// If --listen is not set and a seed is on another machine, the node opens its gossip port and node port to the network, where mutual
// TLS protects them. If the machine has several networks and the seeds have no DNS records yet, the node guesses its address from the
// default route, and warns. Without a default route it exits.
//
// The choice prefers IPv4, and skips loopback and link-local addresses. If --listen or --advertise is a host name that DNS does not have
// yet, the node waits for the name. For --listen, it waits only for a name with dots.
package settings
