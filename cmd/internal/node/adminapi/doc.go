// Package adminapi serves the admin port, the health port and the calls that nodes make for their operators. api.go lists the routes.
// Package admin has the types and the client.
package adminapi
