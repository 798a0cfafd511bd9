package orderfx

// NewResponseCleaner and CleanupInterval are exported to the tests.
var NewResponseCleaner = newExpiredResponseCleaner

const CleanupInterval = cleanupInterval
