// Package clustertest runs many cluster nodes in one process, for holon's own tests. Module authors do not need it.
//
// A [Fleet] starts and stops the nodes. They gossip over a [Network] in memory, which a test can partition, heal and make lose
// packets. Nothing depends on real time, so [Run] puts a fleet into a testing/synctest bubble, where waiting takes no time.
package clustertest
