//go:build !linux

package disk

// NetworkOf returns "", because network file systems are detected only on Linux.
func NetworkOf(string) string { return "" }
