package settingtext

// InvalidError is the error that configs.Invalid returns. The loader adds where the bad value was set.
type InvalidError struct {
	Key     string
	Message string
	Hint    string
	// Given is a value that was rejected only for its upper or lower case, such as "JSON". Corrected is its allowed
	// spelling, such as "json". Both are empty for any other error.
	Given, Corrected string
}

// Error returns the message, without the place where the value was set. A test that calls Validate directly sees this text.
func (e *InvalidError) Error() string { return e.Key + " " + e.Message }

// FormatError is the error for a value that cannot be parsed. It describes the valid format, in words that can follow "must
// be" in a message.
type FormatError string

func (w FormatError) Error() string { return "want " + string(w) }
