package configs

import (
	"strconv"
	"strings"

	"holon/configs/runtime/settingtext"
)

// AutoBool is a setting that is true or false, or else depends on something that the setting's help names. It is written as true, false
// or auto.
type AutoBool int8

// The values of an [AutoBool].
const (
	Auto AutoBool = iota
	False
	True
)

// MarshalText returns auto, true or false.
func (b AutoBool) MarshalText() ([]byte, error) {
	if b == Auto {
		return []byte("auto"), nil
	}
	return strconv.AppendBool(nil, b == True), nil
}

// UnmarshalText accepts auto, and whatever a setting of the type bool accepts.
func (b *AutoBool) UnmarshalText(text []byte) error {
	switch value, err := strconv.ParseBool(string(text)); {
	case strings.EqualFold(string(text), "auto"):
		*b = Auto
	case err != nil:
		return settingtext.FormatError("true, false or auto")
	case value:
		*b = True
	default:
		*b = False
	}
	return nil
}
