package move

// BeforeStep has a function called before each step; its error ends the copy as a crash would.
func (p *Params) BeforeStep(fn func(step string) error) { p.beforeStep = fn }
