package orderfx

// NewResponseCleaner and CleanupInterval are opened to the tests.
var NewResponseCleaner = newResponseCleaner

const CleanupInterval = cleanupInterval
