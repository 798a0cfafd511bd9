package proxy

import (
	"net/http"
	"slices"
	"strings"

	"holon/modules/gateway/internal/routes"
	"holon/transport/contract"
	"holon/transport/status"
)

// oneReading reports whether all servers see the same segments in an escaped path, as they do in nearly all.
func oneReading(path string) bool {
	if strings.ContainsAny(path, `\;`) || strings.Contains(path, "//") {
		return false
	}
	for rest := path; ; {
		var found bool
		if _, rest, found = strings.Cut(rest, "%"); !found {
			return true
		}
		switch strings.ToLower(rest[:min(2, len(rest))]) {
		case "00", "25", "2e", "2f", "3b", "5c":
			return false
		}
	}
}

// unclear refuses a path in which a server may see other segments than the gateway, unless the route allows that. No route allows a
// path that could climb out of it.
func unclear(path string, c *routes.Compiled) error {
	if oneReading(path) {
		return nil
	}
	readings, complete := routes.PathInterpretations(path)
	switch {
	case !complete:
		return status.New(status.Malformed, "unclear_path", "the path is encoded too many times")
	case slices.ContainsFunc(readings, routes.HasDotSegment):
		return status.New(status.Malformed, "unclear_path", "the path has a segment that some servers read as . or ..")
	case c.RawPaths:
		return nil
	}
	own, sent := strings.ToLower(readings[0]), strings.ReplaceAll(strings.ToLower(path), "%2f", "/")
	for _, part := range []string{`\`, "%252f", "%255c", "%2500"} {
		if strings.Contains(own, part) {
			return unclearPart(part, "raw_paths", c)
		}
	}
	for _, part := range []string{";/", "/;"} {
		if strings.Contains(sent, part) {
			return unclearPart(part, "raw_paths", c)
		}
	}
	if !c.EncodedSlashes && strings.Contains(own, "%2f") {
		return unclearPart("%2f", "encoded_slashes", c)
	}
	return nil
}

func unclearPart(part, setting string, c *routes.Compiled) error {
	err := status.New(status.Malformed, "unclear_path", "the path contains %s, which servers read in different ways", part)
	switch {
	case c.ToModule:
		return err
	case c.Implicit:
		return err.With(status.DetailHint, "if the handler expects it, declare module "+c.Service+" with RawPaths: true")
	}
	return err.With(status.DetailHint, "if the service expects it, set "+setting+": true for route "+c.Name)
}

// detour refuses a path that the service may read as one of another route, if that route would not admit the client.
func (h *hygiene) detour(r *http.Request, who contract.Principal) error {
	path, c := routes.RequestPath(r.URL), h.route
	if oneReading(path) {
		return nil
	}
	readings, _ := routes.PathInterpretations(path) // clean has refused a path with too many
	methods := methodsOf(r)
	for _, reading := range readings {
		for _, method := range methods {
			other := h.table().Match(method, r.Host, reading)
			if other == nil || other.Name == c.Name || other.Auth == routes.AuthNone || !c.RawPaths && !sameService(c, other) {
				continue
			}
			if c.Auth == routes.AuthNone || lacking(other, who) != nil {
				return status.New(status.Malformed, "unclear_path", "some servers read the path as one of route %s, which admits fewer clients", other.Name)
			}
		}
	}
	return nil
}

// sameService reports whether two routes are known to reach one service.
func sameService(a, b *routes.Compiled) bool {
	return a.Service != "" && a.Service == b.Service || slices.ContainsFunc(a.StaticTargets(), func(x routes.Target) bool {
		return slices.ContainsFunc(b.StaticTargets(), func(y routes.Target) bool { return x.URL.Host == y.URL.Host })
	})
}
