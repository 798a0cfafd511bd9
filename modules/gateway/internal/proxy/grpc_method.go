package proxy

import (
	"net/http"
	"path"
	"slices"
	"strings"
	"sync"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"holon/internal/grpcwire"
	"holon/modules/gateway/internal/routes"
)

// isModuleCall reports whether r calls a service that the route's module has listed. Connect may use GET for that. A handler with AsSent
// needs no list, unless it has a timeout, which a client could lift by making its request look like a call.
func isModuleCall(route *routes.CompiledRoute, r *http.Request) bool {
	isPlainGet := r.Method == http.MethodGet && r.Header["Upgrade"] == nil
	if r.Method != http.MethodPost && !isPlainGet {
		return false
	}
	if route.NoTimeout && grpcwire.ProtocolOf(r.Header) != grpcwire.Unframed {
		return true
	}
	return len(route.GRPCServices) > 0 && slices.Contains(route.GRPCServices, path.Base(path.Dir(r.URL.Path)))
}

// findMethod returns the method that a path ends with, or nil. All modules are in one binary, so every gateway has the descriptors
// that their generated code registers.
func findMethod(urlPath string) protoreflect.MethodDescriptor {
	found, _ := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(path.Base(path.Dir(urlPath)) + "." + path.Base(urlPath)))
	method, _ := found.(protoreflect.MethodDescriptor)
	return method
}

// isUnaryModuleCall reports whether r calls a module's method that has one message in each direction. A call with messages counts as a
// stream if the method has no descriptor, so that it cannot delay a stop.
func isUnaryModuleCall(r *http.Request, method protoreflect.MethodDescriptor) bool {
	if method == nil {
		return grpcwire.ProtocolOf(r.Header) == grpcwire.Unframed
	}
	return !method.IsStreamingClient() && !method.IsStreamingServer()
}

// isClientStream reports whether r calls a module's method that may take any number of messages. Such a request has no limit on its total
// size, so a client must not be able to make a request to another handler look like one. The path must name a listed service, at the root
// or directly below the route's prefix.
func isClientStream(route *routes.CompiledRoute, r *http.Request, method protoreflect.MethodDescriptor) bool {
	if grpcwire.ProtocolOf(r.Header) == grpcwire.Unframed || (method != nil && !method.IsStreamingClient()) {
		return false
	}
	prefix, service := path.Split(path.Dir(r.URL.Path))
	isAtStart := prefix == "/" || prefix+"{rest...}" == route.Path
	return isAtStart && slices.Contains(route.GRPCServices, service)
}

// isBidirectionalConnect reports whether r calls a method by Connect that streams in both directions.
func isBidirectionalConnect(r *http.Request) bool {
	if grpcwire.ProtocolOf(r.Header) != grpcwire.ConnectStream {
		return false
	}
	method := findMethod(r.URL.Path)
	return method != nil && method.IsStreamingClient() && method.IsStreamingServer()
}

// maxUnaryMethods limits how many methods a route remembers as unary.
const maxUnaryMethods = 1024

// unaryMethodSet remembers which gRPC methods of a service are unary, meaning that their last successful call had one message in each
// direction. A request does not show this, so it has to be learned. Only unary calls count toward the concurrency limit, because a few
// dozen idle streams would exhaust it.
type unaryMethodSet struct {
	mu    sync.RWMutex
	paths map[string]struct{}
}

func (u *unaryMethodSet) has(path string) bool {
	u.mu.RLock()
	defer u.mu.RUnlock()
	_, ok := u.paths[path]
	return ok
}

func (u *unaryMethodSet) set(path string, unary bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	switch {
	case !unary:
		delete(u.paths, path)
	case u.paths == nil:
		u.paths = map[string]struct{}{strings.Clone(path): {}}
	case len(u.paths) < maxUnaryMethods:
		u.paths[strings.Clone(path)] = struct{}{}
	}
}
