package routes

import (
	"encoding/hex"
	"fmt"
	"net/url"
	"slices"
	"strings"
)

// RequestPath returns the path of a request as the client sent it. It escapes only spaces, # and bytes that are not printable ASCII,
// because a server may take those for the end of the path. URL.EscapedPath is not enough: it re-encodes the whole path if that has a
// character such as {, and then loses %2F.
func RequestPath(u *url.URL) string {
	if u.RawPath == "" || unescapeOrKeep(u.RawPath) != u.Path { // a middleware may have changed Path without RawPath
		return u.EscapedPath()
	}
	return percentEncode(u.RawPath, " #")
}

// SetPath sets an escaped path on u, in such a way that net/http sends it unchanged.
func SetPath(u *url.URL, path string) {
	u.Path, u.RawPath, u.Opaque = unescapeOrKeep(path), percentEncode(path, "\"<>\\^`{|}"), ""
	if u.RawPath != path && !strings.HasPrefix(path, "//") { // net/http would send an Opaque that starts with // as a host
		u.Opaque = path
	}
}

// percentEncode percent-encodes the characters in chars, and all bytes that are not printable ASCII.
func percentEncode(path, chars string) string {
	var out []byte
	for i := range len(path) {
		switch c := path[i]; {
		case c < ' ' || c > '~' || (c < 'a' || c > 'z') && strings.IndexByte(chars, c) >= 0:
			if out == nil {
				out = append(make([]byte, 0, len(path)+8), path[:i]...)
			}
			out = fmt.Appendf(out, "%%%02X", c)
		case out != nil:
			out = append(out, c)
		}
	}
	if out == nil {
		return path
	}
	return string(out)
}

// HasDotSegment reports whether a path has a literal . or .. segment.
func HasDotSegment(path string) bool {
	return strings.Contains(path, "/.") && slices.ContainsFunc(strings.Split(path, "/"), func(s string) bool { return s == "." || s == ".." })
}

// maxInterpretations limits how many normalized forms of one path are generated, and so the work that a client can cause. Even a path
// that has every special character and is encoded twice stays below it.
const maxInterpretations = 128

// segmentEscaper escapes a decoded segment so that it stays one segment.
var segmentEscaper = strings.NewReplacer("%", "%25", "/", "%2f")

// serverNormalizations lists the changes that some servers make to a path before they route it. The functions avoid regular
// expressions, because any client can make them run hundreds of times for one request.
var serverNormalizations = []func(string) string{
	func(p string) string { return strings.ReplaceAll(p, "%2f", "/") },
	func(p string) string { return strings.ReplaceAll(p, `\`, "/") },
	func(p string) string { before, _, _ := strings.Cut(p, "\x00"); return before },
	stripPathParams, mergeSlashes, decodePathSecondTime,
}

// stripPathParams removes the ;parameters from each segment.
func stripPathParams(path string) string {
	out, dropping := make([]byte, 0, len(path)), false
	for _, c := range []byte(path) {
		if dropping = c == ';' || dropping && c != '/'; !dropping {
			out = append(out, c)
		}
	}
	return string(out)
}

func mergeSlashes(path string) string {
	for strings.Contains(path, "//") {
		path = strings.ReplaceAll(path, "//", "/")
	}
	return path
}

// decodePathSecondTime decodes a path a second time, but leaves % and / escaped.
func decodePathSecondTime(path string) string {
	out := make([]byte, 0, len(path))
	for i := 0; i < len(path); i++ {
		var c [1]byte
		if !strings.HasPrefix(path[i:], "%25") || i+5 > len(path) {
			out = append(out, path[i])
		} else if _, err := hex.Decode(c[:], []byte(path[i+3:i+5])); err != nil {
			out = append(out, path[i])
		} else if i += 4; c[0] == '%' || c[0] == '/' {
			out = hex.AppendEncode(append(out, '%'), c[:])
		} else {
			out = append(out, c[0])
		}
	}
	return string(out)
}

// PathInterpretations returns every path that a server might turn an escaped path into, for example by decoding %2F or merging
// slashes. The first is the path as the gateway reads it. Only % and / are escaped in the returned segments. complete is false if
// there are too many to list.
func PathInterpretations(path string) (all []string, complete bool) {
	segments := strings.Split(path, "/")
	for i, s := range segments {
		segments[i] = segmentEscaper.Replace(unescapeOrKeep(s))
	}
	all = []string{strings.Join(segments, "/")}
	for i := 0; i < len(all); i++ {
		for _, normalize := range serverNormalizations {
			if next := normalize(all[i]); !slices.Contains(all, next) {
				all = append(all, next)
			}
		}
		if len(all) > maxInterpretations {
			return all, false
		}
	}
	return all, true
}
