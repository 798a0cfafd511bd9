package terminal

import (
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
)

// FormatBytes formats a size with a binary unit, such as "1.5 MiB".
func FormatBytes(size int64) string {
	const unit = 1024
	if size < unit {
		return strconv.FormatInt(size, 10) + " B"
	}
	value, units := float64(size)/unit, "KMGTPE"
	for value >= unit && len(units) > 1 {
		value, units = value/unit, units[1:]
	}
	return strings.TrimSuffix(strconv.FormatFloat(value, 'f', 1, 64), ".0") + " " + units[:1] + "iB"
}

// Timestamp formats a time in UTC with milliseconds, in a form that --since accepts.
func Timestamp(at time.Time) string { return at.UTC().Format("2006-01-02T15:04:05.000Z") }

// Dash is shown in a table cell that has no value.
const Dash = "-"

// Ago formats the time from at to now, rounded to seconds. It returns Dash for the zero time.
func Ago(at, now time.Time) string {
	if at.IsZero() {
		return Dash
	}
	return max(now.Sub(at), 0).Round(time.Second).String()
}

// Plural formats a count with its noun, such as "1 node" or "2 nodes".
func Plural(count int, singular, plural string) string {
	if count == 1 {
		return "1 " + singular
	}
	return fmt.Sprintf("%d %s", count, plural)
}

// maxCellWidth is the maximum length of an abbreviated text, in characters.
const maxCellWidth = 60

// TruncateForCell shortens text to fit into a table cell.
func TruncateForCell(text string) string {
	if utf8.RuneCountInString(text) <= maxCellWidth {
		return text
	}
	return strings.TrimSpace(string([]rune(text)[:maxCellWidth-1])) + "…"
}

// ShellQuote quotes an argument for a POSIX shell, if it needs quoting.
func ShellQuote(arg string) string {
	if arg != "" && !strings.ContainsAny(arg, " \t\n\"'`$&|;<>()*?[]#~!\\{}") {
		return arg
	}
	return "'" + strings.ReplaceAll(arg, "'", `'\''`) + "'"
}

// IsSocketPath reports whether addr is the address of a Unix socket.
func IsSocketPath(addr string) bool {
	return strings.HasPrefix(addr, "/") || strings.HasPrefix(addr, "@")
}

// IsLoopback reports whether addr is a Unix socket or has a loopback IP address. Host names do not count.
func IsLoopback(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	return IsSocketPath(addr) || err == nil && net.ParseIP(host).IsLoopback()
}

// URL returns the URL at which a user on this machine reaches the listen address addr.
func URL(scheme, addr string) string {
	if IsSocketPath(addr) {
		return "unix:" + addr
	}
	if host, port, err := net.SplitHostPort(addr); err == nil && net.ParseIP(host).IsUnspecified() {
		addr = net.JoinHostPort("127.0.0.1", port)
	}
	return scheme + "://" + addr
}
