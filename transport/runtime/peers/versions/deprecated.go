package versions

// Deprecated: Use [Choice.Select].
//
//go:fix inline
func (c Choice) Of(all []string) (chosen []int) { return c.Select(all) }
