package api

import (
	"context"
	"net/http"

	"holon/modules/registry"
	"holon/modules/registry/internal/core"
	"holon/transport/status"
	"holon/transport/web"
)

func (r *routes) addLeaseRoutes(a *web.API) {
	const instancePath = "/registry/services/{name}/instances/{id}"
	web.Add(a, web.Route{Method: http.MethodPut, Path: instancePath, ID: "lease-instance", Scope: core.Scope,
		Summary: "Register an instance of an external service, or renew its lease",
		About:   "Repeat this request before the lease expires. No separate heartbeat is needed.",
		Codes:   []status.Code{status.PermissionDenied, status.Conflict}}, r.put)
	web.Add(a, web.Route{Method: http.MethodPost, Path: instancePath + "/heartbeat", ID: "renew-lease", Scope: core.Scope,
		Summary: "Renew a lease", About: "If the response is 404, register the instance again.",
		Codes: []status.Code{status.PermissionDenied, status.NotFound}}, r.heartbeat)
	web.Add(a, web.Route{Method: http.MethodDelete, Path: instancePath, ID: "end-lease", Scope: core.Scope, Status: http.StatusNoContent,
		Summary: "Deregister an instance", About: "Succeeds even if the instance is not registered.",
		Codes: []status.Code{status.PermissionDenied}}, r.deregister)
}

// InstanceIn holds the path parameters that identify an instance. It is exported because huma ignores unexported embedded types.
type InstanceIn struct {
	Name string `path:"name" maxLength:"64" doc:"The service's name: lower-case letters, digits, dots, dashes and underscores."`
	ID   string `path:"id" maxLength:"128" doc:"The instance's ID, unique within the service."`
}

type putIn struct {
	InstanceIn
	Body struct {
		Address      string            `json:"address" maxLength:"260" doc:"The instance's host:port." example:"10.0.0.7:9000"`
		Version      string            `json:"version,omitempty" maxLength:"128" doc:"Such as 1.2.0, v1.2 or 2026.01.05." example:"1.2.0"`
		Dependencies []string          `json:"dependencies,omitempty" maxItems:"32" doc:"The services that the instance calls."`
		Metadata     map[string]string `json:"metadata,omitempty" doc:"Up to 16 key-value pairs."`
		Tags         []string          `json:"tags,omitempty" maxItems:"16"`
		TTL          int               `json:"ttl_seconds,omitempty" minimum:"0" maximum:"3600" doc:"Lease time, at least 10. Default: 30."`
		Check        checkIn           `json:"check,omitempty" doc:"The health check that the registry runs on the instance."`
	}
}

type checkIn struct {
	HTTP        string `json:"http,omitempty" maxLength:"256" doc:"A path that returns 2xx while healthy." example:"/health"`
	TCP         bool   `json:"tcp,omitempty" doc:"Check only that a TCP connection succeeds. Not allowed with http."`
	GRPC        bool   `json:"grpc,omitempty" doc:"Check with the gRPC health protocol, grpc.health.v1. Not allowed with http."`
	GRPCService string `json:"grpc_service,omitempty" maxLength:"256" doc:"The gRPC service to check. Default: the whole server." example:"helloworld.Greeter"`
	Every       int    `json:"every_seconds,omitempty" minimum:"0" maximum:"300" doc:"The check interval, at least 2. Default: 10."`
	Rise        int    `json:"rise,omitempty" minimum:"0" maximum:"10" doc:"Consecutive successes to become passing. Default: 2."`
	Fall        int    `json:"fall,omitempty" minimum:"0" maximum:"10" doc:"Consecutive failures to become failing. Default: 3."`
}

type leaseOut struct{ Body registry.Lease }

func (r *routes) put(ctx context.Context, in *putIn) (*leaseOut, error) {
	b := in.Body
	req := registry.PutRequest{Service: in.Name, ID: in.ID, Registration: registry.Registration{
		Address: b.Address, Version: b.Version, Dependencies: b.Dependencies, Metadata: b.Metadata, Tags: b.Tags, TTL: b.TTL,
		Check: registry.Check(b.Check),
	}}
	if err := rejectOwnPort(ctx, r.ports, req); err != nil {
		return nil, err
	}
	l, err := r.service.Put(ctx, req)
	return &leaseOut{l}, err
}

type beatIn struct {
	InstanceIn
	Revision string `query:"revision" maxLength:"32" doc:"The revision from the registration. If the lease has another, the response is 404."`
}

func (r *routes) heartbeat(ctx context.Context, in *beatIn) (*leaseOut, error) {
	l, err := r.service.Beat(ctx, registry.BeatRequest{Service: in.Name, ID: in.ID, Revision: in.Revision})
	return &leaseOut{l}, err
}

func (r *routes) deregister(ctx context.Context, in *InstanceIn) (*struct{}, error) {
	_, err := r.service.Drop(ctx, registry.DropRequest{Service: in.Name, ID: in.ID})
	return nil, err
}
