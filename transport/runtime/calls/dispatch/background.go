package dispatch

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"holon/transport/contract"
	"holon/transport/runtime/calls/keyscope"
	"holon/transport/status"
)

// grantHintPrefix begins each hint of addGrantHint.
const grantHintPrefix = "background work has no user, so it needs a Grant: "

// addGrantHint adds the remedy to the error of a call that was refused in background work, and returns other errors unchanged. The remedy
// is the error's cause too, so that logs and parked events show it.
//
// A request without a user gets no such hint, because a Grant would give an admin's rights to anonymous clients.
func (l Link) addGrantHint(ctx context.Context, method contract.Info, failure *status.Error) *status.Error {
	if failure.Code != status.PermissionDenied && failure.Code != status.Unauthenticated {
		return failure
	}
	if keyscope.Of(ctx).Source() != keyscope.Background || l.caller == contract.Gateway {
		return failure
	}
	hint := failure.Details[status.DetailHint]
	if !strings.HasPrefix(hint, grantHintPrefix) { // otherwise the method has passed on the refusal of a call of its own
		permission := l.d.permissionFor(l.caller, method)
		if permission == allowedForModule || !contract.PrincipalOf(ctx).Anonymous() {
			return failure
		}
		hint = grantHintPrefix + grantRemedy(l.caller, method, permission)
	}
	return failure.With(status.DetailHint, hint).WithCause(errors.New(hint))
}

// grantRemedy says how to let caller call the method as an admin. A Grant works only if the caller has no other permission for the method.
func grantRemedy(caller contract.Caller, method contract.Info, current permission) string {
	grant := fmt.Sprintf("in the list of modules, add .Grant(METHOD, %q) for %s to module %s", caller, method.Name, method.Module())
	switch {
	case method.Allows(caller):
		return fmt.Sprintf("%s; also remove %s from the method's //holon:callers=, and run go generate ./...", grant, caller)
	case current == allowedForUser:
		return grant + ", in place of its Allow"
	default:
		return grant
	}
}
