package proxy

import (
	"net/http"
	"path"
	"slices"
	"strings"
	"sync"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"holon/modules/gateway/internal/routes"
	"holon/transport/runtime/http/grpcwire"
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

// callMethod is what the gateway knows of the method that a request calls.
type callMethod struct {
	// name is the method's full path if the program has its descriptor, and otherwise empty.
	name string
	// isUnary is true if the method is known to take one request message and to return one response message.
	isUnary bool
	// takesStream is true if the request may have any number of messages, so that the route's limit applies only to each.
	takesStream bool
}

// moduleMethodOf returns the method of a call to a module. A call with messages counts as a stream if the method has no descriptor, so
// that it cannot delay a stop.
//
// A client must not be able to lift the limit on another handler's body. So a method takes a stream only if the path names a listed
// service, at the root or directly below the route's prefix.
func moduleMethodOf(route *routes.CompiledRoute, r *http.Request) callMethod {
	hasMessages := grpcwire.ProtocolOf(r.Header) != grpcwire.Unframed
	prefix, service := path.Split(path.Dir(r.URL.Path))
	isListed := strings.HasPrefix(route.Path, prefix) && slices.Contains(route.GRPCServices, service)
	m := callMethod{isUnary: !hasMessages, takesStream: hasMessages && isListed}
	if descriptor := findMethod(r.URL.Path); descriptor != nil {
		m.name = "/" + string(descriptor.Parent().FullName()) + "/" + string(descriptor.Name())
		m.isUnary = !descriptor.IsStreamingClient() && !descriptor.IsStreamingServer()
		m.takesStream = m.takesStream && descriptor.IsStreamingClient()
	}
	return m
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
