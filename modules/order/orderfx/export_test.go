package orderfx

// NewResponseCleaner and CleanupInterval are exported to the tests.
var NewResponseCleaner = newResponseCleaner

const CleanupInterval = cleanupInterval
