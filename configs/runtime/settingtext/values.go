// Package settingtext parses and formats the values of settings, and words the errors about them. Packages configs and loader share it.
package settingtext

import (
	"cmp"
	"encoding"
	"fmt"
	"net/netip"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"time"

	"holon/configs/runtime/redact"
)

// maxQuotedBytes limits how much of the user's input a message repeats.
const maxQuotedBytes = 60

// Quote formats the user's input for a message: quoted, shortened and without secrets.
func Quote(text string) string {
	if text = redact.Secrets(text); len(text) > maxQuotedBytes {
		return strconv.Quote(strings.ToValidUTF8(text[:maxQuotedBytes], "")) + "…"
	}
	return strconv.Quote(text)
}

// ParseDuration parses a duration as settings and commands accept it. The syntax is that of [time.ParseDuration], with an optional
// number of days in front: 90s, 7d or 1d12h.
func ParseDuration(text string) (time.Duration, error) {
	days, afterDays, found := strings.Cut(text, "d")
	n, err := strconv.ParseUint(days, 10, 16)
	if !found || err != nil {
		return time.ParseDuration(text) // no days; this also reports a malformed text
	}
	more, err := time.ParseDuration(cmp.Or(afterDays, "0"))
	if err != nil || more < 0 || strings.HasPrefix(afterDays, "+") {
		return time.ParseDuration(text)
	}
	return time.Duration(n)*24*time.Hour + more, nil
}

var hostLabelPattern = regexp.MustCompile(`^[A-Za-z0-9_]([A-Za-z0-9_-]{0,61}[A-Za-z0-9_])?$`)

// IsValidHost reports whether host is empty, an IP address or a well-formed host name.
func IsValidHost(host string) bool {
	if _, err := netip.ParseAddr(host); err == nil || host == "" {
		return true
	}
	labels := strings.Split(strings.TrimSuffix(host, "."), ".")
	for _, label := range labels {
		if !hostLabelPattern.MatchString(label) {
			return false
		}
	}
	// Reject a host name whose last label is a number. No top-level domain is a number, so the name is a mistyped IP address.
	_, err := strconv.ParseUint(labels[len(labels)-1], 10, 64)
	return err != nil && len(host) <= 253
}

// FormatValue formats a value, or the value that a pointer points to, as the file and the messages show it.
func FormatValue(v any) string {
	if d, ok := v.(*time.Duration); ok {
		v = *d
	}
	switch v := v.(type) {
	case time.Duration:
		// Drop the zero units: 10m instead of 10m0s.
		s := v.String()
		if strings.HasSuffix(s, "m0s") {
			s = strings.TrimSuffix(s, "0s")
		}
		if strings.HasSuffix(s, "h0m") {
			s = strings.TrimSuffix(s, "0m")
		}
		return s
	case encoding.TextMarshaler:
		text, err := v.MarshalText()
		if err != nil {
			return ""
		}
		return string(text)
	}
	return fmt.Sprint(reflect.Indirect(reflect.ValueOf(v)).Interface())
}
