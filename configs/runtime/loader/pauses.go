package loader

import (
	"strings"
	"time"

	"holon/configs/runtime/settingtext"
)

// Pauses is a list of durations, written as "1s, 5s, 30s".
type Pauses []time.Duration

// UnmarshalText parses a comma-separated list of durations. Blank text is an empty list.
func (p *Pauses) UnmarshalText(text []byte) error {
	var out Pauses
	if strings.TrimSpace(string(text)) != "" {
		for part := range strings.SplitSeq(string(text), ",") {
			d, err := settingtext.ParseDuration(strings.TrimSpace(part))
			if err != nil {
				return settingtext.FormatError("a list of durations such as 1s, 5s, 30s")
			}
			out = append(out, d)
		}
	}
	*p = out
	return nil
}

// MarshalText formats the list so that UnmarshalText can parse it.
func (p Pauses) MarshalText() ([]byte, error) {
	parts := make([]string, len(p))
	for i, d := range p {
		parts[i] = settingtext.FormatValue(d)
	}
	return []byte(strings.Join(parts, ", ")), nil
}
