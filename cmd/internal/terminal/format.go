package terminal

import (
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
)

// FormatBytes is an amount of data for people.
func FormatBytes(n int64) string {
	const unit = 1024
	if n < unit {
		return strconv.FormatInt(n, 10) + " B"
	}
	value, units := float64(n)/unit, "KMGTPE"
	for value >= unit && len(units) > 1 {
		value, units = value/unit, units[1:]
	}
	return strings.TrimSuffix(strconv.FormatFloat(value, 'f', 1, 64), ".0") + " " + units[:1] + "iB"
}

// Timestamp is a time as it may be given back to --since.
func Timestamp(at time.Time) string { return at.UTC().Format("2006-01-02T15:04:05.000Z") }

// Dash stands for nothing in a column of figures.
const Dash = "-"

// Ago is how long ago something was, in whole seconds.
func Ago(at, now time.Time) string {
	if at.IsZero() {
		return Dash
	}
	return max(now.Sub(at), 0).Round(time.Second).String()
}

// Plural is a number with its noun.
func Plural(n int, noun, plural string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %s", n, plural)
}

// maxCellWidth is how many characters of a reason a list shows.
const maxCellWidth = 60

// Abbreviate cuts a text to what a cell shows.
func Abbreviate(text string) string {
	if utf8.RuneCountInString(text) <= maxCellWidth {
		return text
	}
	return strings.TrimSpace(string([]rune(text)[:maxCellWidth-1])) + "…"
}

// ShellQuote is a word as a shell takes it.
func ShellQuote(arg string) string {
	if arg != "" && !strings.ContainsAny(arg, " \t\n\"'`$&|;<>()*?[]#~!\\{}") {
		return arg
	}
	return "'" + strings.ReplaceAll(arg, "'", `'\''`) + "'"
}

// IsSocketPath reports whether an address is that of a Unix socket, whose file says who may use it.
func IsSocketPath(addr string) bool {
	return strings.HasPrefix(addr, "/") || strings.HasPrefix(addr, "@")
}

// IsLoopback reports whether only this machine reaches an address.
func IsLoopback(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	return IsSocketPath(addr) || err == nil && net.ParseIP(host).IsLoopback()
}

// URL is where a person finds what listens at an address.
func URL(scheme, addr string) string {
	if IsSocketPath(addr) {
		return "unix:" + addr
	}
	if host, port, err := net.SplitHostPort(addr); err == nil && net.ParseIP(host).IsUnspecified() {
		addr = net.JoinHostPort("127.0.0.1", port)
	}
	return scheme + "://" + addr
}
