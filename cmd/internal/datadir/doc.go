// Package datadir manages the files in a data dir that are not databases. It reads no settings and opens no store.
//
//   - [NodeDir] is a node's own folder, with its lock, its admin token and its admin address. [DefaultNodeName] names a node that was
//     given no name.
//   - [ClusterIDFile] stores the ID of the cluster that the data dir belongs to.
//   - [FirstStartCleanup] empties the data dir again if the cluster refuses a new node's data.
//   - files.go has helpers that write small files durably, and disk_errors.go turns disk errors into advice.
//
// Package datadir/moves records which modules have moved to or from the data dir.
package datadir
