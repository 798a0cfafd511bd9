package inlets

import (
	"bytes"
	"context"
	"net/http"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"holon/modules/broker"
	"holon/transport/rpc"
	"holon/transport/status"
	"holon/transport/web"
)

// maxHookBody has room for the largest payload in base64, with its attributes.
const maxHookBody = 512 << 10

func hookPath(inlet string) string { return "/hooks/" + inlet }

// hookInput is the request as it was sent, because the signature is over those bytes.
type hookInput struct {
	RawBody []byte `contentType:"*/*"`
	header  []headerField
}

// Resolve takes the headers, except for the cookies: a browser's session is not the module's business.
func (in *hookInput) Resolve(ctx huma.Context) []error {
	ctx.EachHeader(func(name, value string) {
		if !strings.EqualFold(name, "Cookie") {
			in.header = append(in.header, headerField{name, []byte(value)})
		}
	})
	return nil
}

// HookSurface returns the route of an inlet with a Hook. The link is the gateway's.
func HookSurface(link rpc.Link, in broker.Inlet) web.Surface {
	call := rpc.Bind(link, hookMethod(in))
	route := web.Route{
		Method: http.MethodPost, Path: hookPath(in.Name), ID: "hook-" + in.Name, Access: web.Public, Status: http.StatusAccepted,
		Summary: "Send a message to the inlet " + in.Name,
		About: "Takes a CloudEvent or plain JSON. The request must prove its sender (" + in.Hook.String() + "). " +
			"202 says that the message is stored; one with a known id has no further effect. After 429, 503 or 507, send it again.",
		Codes: []status.Code{status.Unauthenticated, status.StorageFull}, MaxBody: maxHookBody, Lenient: true,
	}
	return web.Surface{Module: in.Module, Routes: func(a *web.API) {
		web.Add(a, route, func(ctx context.Context, req *hookInput) (*struct{}, error) {
			_, err := call(ctx, hookRequest{Header: req.header, Body: bytes.Clone(req.RawBody)}) // huma reuses its buffer
			if err != nil {
				return nil, forSender(in, err)
			}
			return nil, nil
		})
	}}
}

// forSender makes 503 of every failure that a retry may mend: senders give up on other statuses, and a retry is always safe.
func forSender(in broker.Inlet, err error) error {
	switch e := status.From(err); {
	case e.Name() == "module_incompatible":
		return status.New(status.Unavailable, "inlet_unavailable", "no node of module %s has the inlet %s", in.Module, in.Name).
			With(status.DetailRetryAfter, "30").
			With(status.DetailHint, "give the module's nodes the setting inlets."+in.Name+" too, and restart them")
	case e.Code == status.Unauthenticated, e.Code == status.StorageFull, e.Code == status.Unavailable, e.Code == status.Canceled:
		return err
	default:
		return notNow(in.Name)
	}
}
