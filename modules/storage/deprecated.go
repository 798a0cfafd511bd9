package storage

// Deprecated: Use [FileOwner].
//
//go:fix inline
type Heir = FileOwner

// Deprecated: Use [FileOwnerOf].
//
//go:fix inline
func HeirOf(dir string) (FileOwner, error) { return FileOwnerOf(dir) }
