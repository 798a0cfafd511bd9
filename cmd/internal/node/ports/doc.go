// Package ports opens and closes the ports of a node: it picks free ones, takes sockets from the service manager, and keeps connections
// within the limit of open files. It does not know what they serve.
package ports
