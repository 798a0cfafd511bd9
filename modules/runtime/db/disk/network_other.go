//go:build !linux

package disk

// NetworkOf returns the kind of network or FUSE file system that holds dir, such as "NFS". dir need not exist yet. The result is "" for
// a local disk, and on systems other than Linux.
func NetworkOf(string) string { return "" }
