// Package operate implements the commands that configure or change running nodes and their cluster. [Commands] lists them, and each
// command is in the files that begin with its name.
//
// drain, undrain, restart, move, canary, log-level, routes ls and routes reload send requests to the admin port of a running node. The
// nodes do the work, and the commands print the result. For move, move_plan.go has the dry run, and move_watch.go follows a move to
// its end.
//
// cluster and token work on the certificate authority and the join tokens in a data dir, and need no running node. config and routes
// validate read the configuration.
package operate
