package proxy

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"syscall"

	"holon/modules/registry"
	"holon/transport/check"
	"holon/transport/status"
	"holon/transport/web"
)

// mostRefusedHere is how often a handler of this process may refuse a request although it serves. One that has restarted in
// that moment takes it the next time; one that has no room refuses each time.
const mostRefusedHere = 5

// fail answers in the place of the upstream. What that said is not passed on.
func (h *handler) fail(w http.ResponseWriter, r *http.Request, err error) {
	if errors.Is(err, errHere) {
		e := errandOf(r.Context())
		if h.serveHere(w.(*watched), e.in, e, e.body) {
			return
		}
		if h.service.live() {
			e.trip.refusedHere++
		}
		if e.trip.refusedHere < mostRefusedHere { // a handler that has just stopped is waited for again
			h.proxy.ServeHTTP(w, e.in)
			return
		}
		err = &errNobody{}
	}
	nobody, isNobody := errors.AsType[*errNobody](err)
	_, tooLarge := errors.AsType[*http.MaxBytesError](err)
	_, isClient := errors.AsType[*clientError](err)
	switch cause := context.Cause(r.Context()); {
	case dismissed(r.Context()) != nil:
		web.WriteProblem(w, r, dismissed(r.Context()))
	case tooLarge:
		web.WriteProblem(w, r, h.tooLarge())
	case web.LateBody(r):
		web.WriteLateBody(w, r)
	case errors.Is(cause, errLate), errors.Is(cause, context.DeadlineExceeded):
		web.WriteProblem(w, r, status.New(status.DeadlineExceeded, "upstream_timeout", "service %s did not answer within %s (%s): the request may have taken effect",
			h.route.Name, h.route.Timeout, h.setting()))
	case cause != nil: // err alone may be the cancellation of another request, which had the connection before
		web.WriteProblem(w, r, status.New(status.Canceled, "", "the client went away"))
	case isClient:
		web.WriteProblem(w, r, status.New(status.Malformed, "", "the request body could not be read"))
	case isNobody && (nobody.last == nil || unreached(nobody.last)):
		web.WriteProblem(w, r, h.unavailable(nobody.last))
	case errors.Is(err, errUnasked):
		web.WriteRefusal(w, r, http.StatusBadGateway, "bad_gateway", "service "+h.route.Name+" changed to another protocol without a request for it")
	default:
		h.log.DebugContext(r.Context(), "upstream failed", "route", h.route.Name, "err", err)
		web.WriteRefusal(w, r, http.StatusBadGateway, "bad_gateway", "service "+h.route.Name+" "+h.causeOf(err)+": the request may have taken effect")
	}
}

// unavailable says why a request reached no instance. Last is what the last attempt failed with, nil where there was nothing to try.
func (h *handler) unavailable(last error) error {
	why := h.service.none()
	switch {
	case last != nil:
		why = "none of its instances can be reached: " + reason(last)
	case h.route.ToHandler && why == noInstance:
		return status.New(status.Unavailable, "service_unavailable", "no node runs module %s", h.route.Service).
			With(status.DetailRetryAfter, "1").
			With(status.DetailHint, fmt.Sprintf("start one with: holon run -m %[1]s   (holon why-not-ready %[1]s prints the whole command)", h.route.Service))
	case h.route.Service != "" && why == noInstance:
		why += " (none is registered under the route's service; see holon registry ls)"
	}
	return status.New(status.Unavailable, "service_unavailable", "service %s is not available: %s", h.route.Name, why).
		With(status.DetailRetryAfter, "1")
}

// tooLarge says that a body is over the limit, and what sets it.
func (h *handler) tooLarge() error {
	setting := "max_body of route " + h.route.Name
	if h.route.Implicit {
		setting = "gateway.max_upload, or MaxBody of module " + h.route.Service
	}
	return status.New(status.TooLarge, "", "the request body is over %s", h.route.MaxBody).With(status.DetailHint, "the limit is "+setting)
}

// brokeOff gives the client what there is of an answer that will not be whole: else it would look like a connection that had been
// closed before the request, which clients send again.
func (h *handler) brokeOff(w *watched, r *http.Request) {
	if errors.Is(context.Cause(r.Context()), errLate) {
		web.Cut(w, "upstream_timeout", fmt.Sprintf("service %s was silent for %s in the middle of its answer (%s)", h.route.Name, h.route.Timeout, h.setting()))
	}
	if w.status >= http.StatusOK && r.ProtoAtLeast(1, 1) { // to others the end of the connection may be that of the answer
		_ = http.NewResponseController(w).Flush() // nobody may be there
	}
}

// setting is what gives the service its time.
func (h *handler) setting() string {
	if h.route.Implicit {
		return "gateway.request_timeout, or the module's own Timeout"
	}
	return "timeout of route " + h.route.Name
}

// none says why there is no instance.
func (s *Service) none() string {
	if why := s.members.Load().why; why != "" {
		return why
	}
	return noInstance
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
