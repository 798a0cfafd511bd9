package modulestest

import "holon/transport/defaultmetrics"

// Tests run a module's constructors many times in one process, and in parallel, so this cannot wait for the first test.
func init() { defaultmetrics.AllowRepeats() }
