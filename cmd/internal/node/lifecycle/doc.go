// Package lifecycle decides whether a node can serve, drains it, and tells the cluster. Package adminapi answers the probes.
package lifecycle
