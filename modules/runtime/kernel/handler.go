package kernel

import (
	"cmp"
	"fmt"
	"math"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/Masterminds/semver/v3"
	"google.golang.org/protobuf/reflect/protoreflect"

	"holon/transport/contract"
	"holon/transport/web"
)

// HTTP has the fields of modules.HTTP.
type HTTP struct {
	Version, Prefix                 string
	Strip                           bool
	Health                          string
	Access                          web.Access
	ForwardToken                    bool
	Tenant                          contract.TenantRule
	Timeout                         time.Duration
	MaxBody                         int64
	MaxRequests                     int
	Streams, Upgrades               bool
	PassHeaders                     []string
	RawPaths, KeepRedirects, AsSent bool
	GRPC                            []string
	Handler                         any
}

// Prefixes returns the beginnings of all paths of the handler: Prefix, and one for each service in GRPC.
func (h *HTTP) Prefixes() (all []string) {
	if h.Prefix != "" || len(h.GRPC) == 0 {
		all = append(all, h.Prefix)
	}
	for _, service := range h.GRPC {
		all = append(all, "/"+service+"/")
	}
	return all
}

// PrefixInHandler returns what the handler gets of Prefix.
func (h *HTTP) PrefixInHandler() string {
	if h.Strip {
		return "/"
	}
	return h.Prefix
}

// maxRequests returns the limit on the handler's concurrent requests, or 0 for the default.
func (h *HTTP) maxRequests() int {
	if h.AsSent && h.MaxRequests == 0 {
		return math.MaxInt
	}
	return h.MaxRequests
}

// validateHandlers validates the plain handlers of a program's modules, each by itself and against the others.
func validateHandlers(all []Module) error {
	owners := make(map[string]string)
	for _, m := range all {
		if m.HTTP == nil {
			continue
		}
		if err := m.HTTP.validate(m.Name); err != nil {
			return err
		}
		for _, prefix := range m.HTTP.Prefixes() {
			switch owner := cmp.Or(owners[prefix], m.Name); {
			case owner != m.Name && prefix == m.HTTP.Prefix:
				return fmt.Errorf("modules %q and %q both have the Prefix %q: change one of them", owner, m.Name, prefix)
			case owner != m.Name:
				return fmt.Errorf("modules %q and %q both serve %s: list that service in the GRPC of only one", owner, m.Name, prefix)
			}
			owners[prefix] = m.Name
		}
	}
	return nil
}

// maxMajorVersion is the highest major version that a node can announce to other nodes.
const maxMajorVersion = 255

// validate rejects invalid fields. It also checks the type of Handler, because the error from fx would be hard to understand.
func (h *HTTP) validate(module string) error {
	constructor, handlerType := reflect.TypeOf(h.Handler), reflect.TypeFor[http.Handler]()
	version, versionErr := semver.StrictNewVersion(h.Version)
	switch {
	case h.Handler == nil:
		return fmt.Errorf("module %q has no Handler", module)
	case strings.ContainsAny(h.Prefix, "{} ?#"):
		return fmt.Errorf("module %q: Prefix must be a plain path, without names in braces, spaces, ? and #, not %q", module, h.Prefix)
	case slices.ContainsFunc(h.GRPC, func(service string) bool { return !protoreflect.FullName(service).IsValid() }):
		return fmt.Errorf("module %q: GRPC must list full names of services, such as helloworld.Greeter, not %q", module, h.GRPC)
	case h.Strip && len(h.GRPC) > 0:
		return fmt.Errorf("module %q: Strip cannot be set with GRPC: use http.StripPrefix for the handler's other paths", module)
	case h.Tenant.Param != "" && len(h.GRPC) > 0:
		return fmt.Errorf("module %q: the paths of GRPC cannot name a tenant: give Tenant ByHost instead of Param", module)
	case !strings.HasPrefix(h.Prefixes()[0], "/") || !strings.HasSuffix(h.Prefixes()[0], "/"):
		return fmt.Errorf("module %q: Prefix must begin and end with a slash, such as /%s/, not %q", module, module, h.Prefix)
	case h.Strip && h.Prefix == "/":
		return fmt.Errorf("module %q: Strip cannot be set with the Prefix /", module)
	case h.Health != "" && !strings.HasPrefix(h.Health, "/"):
		return fmt.Errorf("module %q: Health must be a path of its handler, not %q", module, h.Health)
	case h.Timeout < 0 || h.MaxBody < 0 || h.MaxRequests < 0:
		return fmt.Errorf("module %q: Timeout, MaxBody and MaxRequests cannot be less than 0", module)
	case constructor.Kind() != reflect.Func && constructor.Implements(handlerType):
		return fmt.Errorf("module %q: Handler must be a constructor, such as func() http.Handler, not a handler: give New, not New()", module)
	case constructor.Kind() != reflect.Func || constructor.NumOut() == 0 || !constructor.Out(0).Implements(handlerType):
		return fmt.Errorf("module %q: Handler must be a constructor that returns an http.Handler, not a %s", module, constructor)
	case versionErr != nil || version.Major() > maxMajorVersion:
		return fmt.Errorf("module %q: Version must be like 1.4.2, not %q", module, h.Version)
	}
	return nil
}
