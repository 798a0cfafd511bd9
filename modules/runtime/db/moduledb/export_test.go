package moduledb

// CachedKeys returns the number of entries in k.
func CachedKeys[V any](k *Cache[V]) int {
	k.mu.Lock()
	defer k.mu.Unlock()
	return len(k.entries)
}
