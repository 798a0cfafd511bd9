package proxy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"syscall"

	"holon/modules/gateway/internal/routes"
	"holon/modules/registry"
	"holon/transport/check"
	"holon/transport/status"
	"holon/transport/web"
)

// errorWriter turns the failures of a route's requests into error responses. They never contain an upstream's address or bytes.
type errorWriter struct {
	route   *routes.Compiled
	service *Service
	log     *slog.Logger
}

// mostRefusedHere is how often a handler of this process may refuse a request although it serves. One that has restarted in
// that moment takes it the next time; one that has no room refuses each time.
const mostRefusedHere = 5

// fail answers in the place of the upstream. What that said is not passed on.
func (f *forwarder) fail(w http.ResponseWriter, r *http.Request, err error) {
	if errors.Is(err, errHere) {
		e := errandOf(r.Context())
		if f.serveHere(w.(*watched), e.in, e) {
			return
		}
		if f.service.live() {
			e.trip.refusedHere++
		}
		if e.trip.refusedHere < mostRefusedHere { // a handler that has just stopped is waited for again
			f.proxy.ServeHTTP(w, e.in)
			return
		}
		err = &errNobody{}
	}
	f.errors.write(w, r, err)
}

// write responds with the problem that stands for err. It passes on nothing that the upstream has sent.
func (ew *errorWriter) write(w http.ResponseWriter, r *http.Request, err error) {
	nobody, isNobody := errors.AsType[*errNobody](err)
	_, tooLarge := errors.AsType[*http.MaxBytesError](err)
	_, isClient := errors.AsType[*clientError](err)
	switch cause := context.Cause(r.Context()); {
	case dismissed(r.Context()) != nil:
		web.WriteProblem(w, r, dismissed(r.Context()))
	case tooLarge:
		web.WriteProblem(w, r, ew.tooLarge())
	case web.LateBody(r):
		web.WriteLateBody(w, r)
	case errors.Is(cause, errLate), errors.Is(cause, context.DeadlineExceeded):
		web.WriteProblem(w, r, status.New(status.DeadlineExceeded, "upstream_timeout", "service %s did not answer within %s (%s): the request may have taken effect",
			ew.route.Name, ew.route.Timeout, ew.setting()))
	case cause != nil: // err alone may be the cancellation of another request, which had the connection before
		web.WriteProblem(w, r, status.New(status.Canceled, "", "the client went away"))
	case isClient:
		web.WriteProblem(w, r, status.New(status.Malformed, "", "the request body could not be read"))
	case isNobody && (nobody.last == nil || unreached(nobody.last)):
		web.WriteProblem(w, r, ew.unavailable(nobody.last))
	case errors.Is(err, errUnasked):
		web.WriteRefusal(w, r, http.StatusBadGateway, "bad_gateway", "service "+ew.route.Name+" changed to another protocol without a request for it")
	default:
		ew.log.DebugContext(r.Context(), "upstream failed", "route", ew.route.Name, "err", err)
		web.WriteRefusal(w, r, http.StatusBadGateway, "bad_gateway", "service "+ew.route.Name+" "+ew.causeOf(err)+": the request may have taken effect")
	}
}

// unavailable says why a request reached no instance. Last is what the last attempt failed with, nil where there was nothing to try.
func (ew *errorWriter) unavailable(last error) error {
	why := ew.service.none()
	switch {
	case last != nil:
		why = "none of its instances can be reached: " + reason(last)
	case ew.route.ToHandler && why == noInstance:
		return status.New(status.Unavailable, "service_unavailable", "no node runs module %s", ew.route.Service).
			With(status.DetailRetryAfter, "1").
			With(status.DetailHint, fmt.Sprintf("start one with: holon run -m %[1]s   (holon why-not-ready %[1]s prints the whole command)", ew.route.Service))
	case ew.route.Service != "" && why == noInstance:
		why += " (none is registered under the route's service; see holon registry ls)"
	}
	return status.New(status.Unavailable, "service_unavailable", "service %s is not available: %s", ew.route.Name, why).
		With(status.DetailRetryAfter, "1")
}

// tooLarge says that a body is over the limit, and what sets it.
func (ew *errorWriter) tooLarge() error {
	setting := "max_body of route " + ew.route.Name
	if ew.route.Implicit {
		setting = "gateway.max_upload, or MaxBody of module " + ew.route.Service
	}
	return status.New(status.TooLarge, "", "the request body is over %s", ew.route.MaxBody).With(status.DetailHint, "the limit is "+setting)
}

// brokeOff gives the client what there is of an answer that will not be whole: else it would look like a connection that had been
// closed before the request, which clients send again.
func (ew *errorWriter) brokeOff(w *watched, r *http.Request) {
	if errors.Is(context.Cause(r.Context()), errLate) {
		web.Cut(w, "upstream_timeout", fmt.Sprintf("service %s was silent for %s in the middle of its answer (%s)", ew.route.Name, ew.route.Timeout, ew.setting()))
	}
	if w.status >= http.StatusOK && r.ProtoAtLeast(1, 1) { // to others the end of the connection may be that of the answer
		_ = http.NewResponseController(w).Flush() // nobody may be there
	}
}

// setting is what gives the service its time.
func (ew *errorWriter) setting() string {
	if ew.route.Implicit {
		return "gateway.request_timeout, or the module's own Timeout"
	}
	return "timeout of route " + ew.route.Name
}

// none says why there is no instance.
func (s *Service) none() string {
	return cmp.Or(s.members.Load().why, noInstance)
}

const noInstance = "it has no instance"

// unreached reports whether an error came before anything was sent.
func unreached(err error) bool {
	if _, refused := errors.AsType[errRefused](err); refused {
		return true
	}
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "dial" || check.Insecure(err) != ""
}

// reason is why an instance was not reached, in words that name no address.
func reason(err error) string {
	var timeout interface{ Timeout() bool }
	_, noName := errors.AsType[*net.DNSError](err)
	refused, isRefused := errors.AsType[errRefused](err)
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return "connection refused"
	case check.Insecure(err) != "":
		return check.Insecure(err)
	case isRefused:
		return refused.why
	case errors.Is(err, registry.ErrElsewhere):
		return registry.ErrElsewhere.Error()
	case errors.Is(err, errOwnPort):
		return errOwnPort.Error()
	case errors.Is(err, errNoHTTP2):
		return errNoHTTP2.Error()
	case noName:
		return "its name is not known"
	case errors.As(err, &timeout) && timeout.Timeout():
		return "no answer to the attempt to connect"
	default:
		return "no connection"
	}
}
