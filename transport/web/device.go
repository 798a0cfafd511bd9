package web

import (
	"context"

	"holon/transport/runtime/http/httpapi"
)

// DeviceTokenOf returns the device tokens that the client has sent, separated by spaces, or "" if there are none. The route must have
// NeedsClient. Pass the result to the user module with each password, as in user.LoginRequest.DeviceToken.
func DeviceTokenOf(ctx context.Context) string { return httpapi.DeviceTokenOf(ctx) }

// SetDeviceToken gives the client the token in user.Session.DeviceToken, as a cookie and as a header. The route must have NeedsClient. An
// empty token changes nothing.
func SetDeviceToken(ctx context.Context, token string) { httpapi.SetDeviceToken(ctx, token) }

// AdmitDevice completes the rate limit of a route with AdmitsDevices, whose handler must call it first and return its error.
//
// If the client's address is over the limit, AdmitDevice calls identify, which returns the name of the client's device, as
// user.Devices.IdentifyDevice does. A known device has an allowance of its own. For "", the request gets 429.
func AdmitDevice(ctx context.Context, identify func() (device string)) error {
	return httpapi.AdmitDevice(ctx, identify)
}
