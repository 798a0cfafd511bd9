package backup

// BeforeStep has fn called before each step of the exchange of files; an error ends the restore as a crash would.
func (p *RestoreParams) BeforeStep(fn func(step string) error) { p.beforeStep = fn }

// OnPublish has fn called just before and after a backup gets its name.
func (p *Params) OnPublish(fn func(after bool)) { p.onPublish = fn }

// ExplainDenied says of an error of the system who was not allowed to write.
var ExplainDenied = explainDenied
