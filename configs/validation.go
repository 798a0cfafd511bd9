package configs

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"holon/configs/runtime/settingtext"
)

// Invalid returns the error for an invalid setting, for use in a Validate method. The key is relative to the validated struct. The
// text continues a sentence that begins with the key:
//
//	configs.Invalid("retries", "must be even, not %d", n)
//
// A Validate method may combine several such errors with errors.Join. The node adds where each value was set. Do not put a secret into
// the text.
func Invalid(key, format string, args ...any) error {
	return &settingtext.InvalidError{Key: key, Message: fmt.Sprintf(format, args...)}
}

// Item returns the key of a list item, for [Invalid]. Item("routes", 0) is "routes[0]".
func Item(key string, i int) string { return fmt.Sprintf("%s[%d]", key, i) }

// Between returns nil if lo <= v <= hi. Otherwise it returns an [Invalid] error that names the range.
func Between[T cmp.Ordered](key string, v, lo, hi T) error {
	if v >= lo && v <= hi { // written so that a NaN fails
		return nil
	}
	return Invalid(key, "must be between %s and %s, not %s", settingtext.FormatValue(lo), settingtext.FormatValue(hi), settingtext.FormatValue(v))
}

// OneOf returns nil if v is one of the allowed values. Otherwise it returns an [Invalid] error that lists them. If the setting differs
// from an allowed value only in case, the node corrects it and validates again.
func OneOf(key, v string, allowed ...string) error {
	if slices.Contains(allowed, v) {
		return nil
	}
	e := &settingtext.InvalidError{Key: key, Message: fmt.Sprintf("must be one of %s, not %s", strings.Join(allowed, ", "), settingtext.Quote(v))}
	if i := slices.IndexFunc(allowed, func(choice string) bool { return strings.EqualFold(choice, v) }); i >= 0 {
		e.Given, e.Corrected = v, allowed[i]
	}
	if best := settingtext.Nearest(v, allowed); best != "" {
		e.Hint = settingtext.DidYouMean(best)
	}
	return e
}

// Address returns nil if v has the form host:port, and an [Invalid] error otherwise. The port must be from 0 to 65535. The host may be
// empty, an IP address or a host name. A host name is not resolved, because its DNS record may be created later.
func Address(key, v string) error {
	host, port, err := net.SplitHostPort(v)
	if err != nil {
		return Invalid(key, "must be host:port, such as 127.0.0.1:8080 or :8080, not %s", settingtext.Quote(v))
	}
	if n, err := strconv.ParseUint(port, 10, 64); err != nil || n > 65535 {
		return Invalid(key, "must end in a port between 0 and 65535, not %s", settingtext.Quote(port))
	}
	if !settingtext.IsValidHost(host) {
		return Invalid(key, "must begin with an IP address or a host name, not %s", settingtext.Quote(host))
	}
	return nil
}
