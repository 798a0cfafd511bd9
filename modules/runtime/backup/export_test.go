package backup

// BeforeStep sets a hook that runs before each step of the swap. An error ends the restore as a crash would.
func (p *RestoreParams) BeforeStep(fn func(step string) error) { p.beforeStep = fn }

// OnPublish sets a hook that runs just before and just after a backup gets its final name.
func (p *Params) OnPublish(fn func(after bool)) { p.onPublish = fn }

// ExplainDenied exports explainPermissionError for tests.
var ExplainDenied = explainPermissionError
