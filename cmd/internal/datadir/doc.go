// Package datadir manages a node's files in the data dir: its name, lock and admin token, and the cluster's id. It knows no settings and
// opens no store.
package datadir
