package admin

import (
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"holon/configs/runtime/settingtext"
	"holon/transport/status"
)

// ParseQuery stores each query parameter in the field of the same name. It rejects repeated and unknown parameters, so that a misspelt
// filter is not silently ignored.
func ParseQuery(q url.Values, fields map[string]*string) error {
	for name, values := range q {
		into, ok := fields[name]
		if !ok {
			return status.New(status.Invalid, "", "unknown parameter %q: use %s", name,
				strings.Join(slices.Sorted(maps.Keys(fields)), ", "))
		}
		if len(values) > 1 {
			return status.New(status.Invalid, "", "parameter %q is given %d times", name, len(values))
		}
		*into = values[0]
	}
	return nil
}

// ParseListQuery parses the query of a request for one page of a list. It stores each parameter in the entry of fields that has its
// name. It returns the page size, which is the parameter "limit" or else DefaultRows.
func ParseListQuery(q url.Values, fields map[string]*string) (limit int, err error) {
	fields["limit"] = new(string)
	if err := ParseQuery(q, fields); err != nil {
		return 0, err
	}
	return ParseIntParam("limit", *fields["limit"], DefaultRows, 1, MaxRows)
}

// ParseIntParam parses the text of the named parameter as an integer from minValue to maxValue. It returns defaultValue for an empty
// text.
func ParseIntParam(name, text string, defaultValue, minValue, maxValue int) (int, error) {
	if text == "" {
		return defaultValue, nil
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < minValue || n > maxValue {
		return 0, status.New(status.Invalid, "", "%s must be a number from %d to %d, not %.64q", name, minValue, maxValue, text)
	}
	return n, nil
}

// ParseTimeOrAge parses an RFC 3339 time, or an age relative to now, such as 90s, 2h or 3d. It returns zero for an empty text.
func ParseTimeOrAge(text string, now time.Time) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	if at, err := time.Parse(time.RFC3339, text); err == nil {
		return at, nil
	}
	ago, err := settingtext.ParseDuration(text)
	if err != nil || ago < 0 {
		return time.Time{}, fmt.Errorf("%.64q is not a time: use 2026-11-23T05:06:07Z, or an age such as 90s, 2h or 3d", text)
	}
	return now.Add(-ago), nil
}
