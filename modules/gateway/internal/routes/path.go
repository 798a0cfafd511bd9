package routes

import (
	"encoding/hex"
	"fmt"
	"net/url"
	"slices"
	"strings"
)

// RequestPath returns the path of a request as its client sent it. Only spaces, # and bytes outside ASCII are escaped: at those, a server may
// see the end of the path. URL.EscapedPath encodes the whole path anew if it has a sign such as {, and then %2F is lost.
func RequestPath(u *url.URL) string {
	if u.RawPath == "" || unescapeOrKeep(u.RawPath) != u.Path { // a middleware may have changed Path alone
		return u.EscapedPath()
	}
	return escape(u.RawPath, " #")
}

// SetPath gives a URL an escaped path, which net/http then sends as it is.
func SetPath(u *url.URL, path string) {
	u.Path, u.RawPath, u.Opaque = unescapeOrKeep(path), escape(path, "\"<>\\^`{|}"), ""
	if u.RawPath != path && !strings.HasPrefix(path, "//") { // an Opaque that begins with // is sent as a host
		u.Opaque = path
	}
}

// escape encodes the signs, and all bytes that are not printable ASCII.
func escape(path, chars string) string {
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

// HasDotSegment reports whether a path has a segment . or .., as it is spelled.
func HasDotSegment(path string) bool {
	return strings.Contains(path, "/.") && slices.ContainsFunc(strings.Split(path, "/"), func(s string) bool { return s == "." || s == ".." })
}

// maxInterpretations bounds the work for one path. A path that has every oddity and is encoded twice has fewer.
const maxInterpretations = 128

// segmentEscaper escapes a decoded segment so that it stays one segment.
var segmentEscaper = strings.NewReplacer("%", "%25", "/", "%2f")

// serverNormalizations are what some servers do to a path before they route it. They use no regular expressions, because any client can have them
// run hundreds of times for one request.
var serverNormalizations = []func(string) string{
	func(p string) string { return strings.ReplaceAll(p, "%2f", "/") },
	func(p string) string { return strings.ReplaceAll(p, `\`, "/") },
	func(p string) string { before, _, _ := strings.Cut(p, "\x00"); return before },
	dropParams, mergeSlashes, decodeAgain,
}

func dropParams(path string) string {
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

// decodeAgain decodes the escapes that the first decoding has brought out, and leaves % and / escaped.
func decodeAgain(path string) string {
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

// PathInterpretations returns the paths that servers may take an escaped path for, with only % and / escaped in their segments. The first is the
// gateway's own reading. Complete is false if there are too many.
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
