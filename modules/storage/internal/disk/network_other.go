//go:build !linux

package disk

// NetworkOf returns what kind of network disk holds dir, which only Linux tells.
func NetworkOf(string) string { return "" }
