package dbcopy

// BeforeStep sets a hook that runs before each step. An error ends the copy as a crash would.
func (p *Params) BeforeStep(fn func(step string) error) { p.beforeStep = fn }
