package user

import "context"

// Devices recognizes the clients that have signed in to an account before, by their device tokens; see Session.DeviceToken.
type Devices interface {
	// IdentifyDevice checks a client's device token without a password, so that a rate limit can count that client separately.
	//holon:idempotent
	IdentifyDevice(ctx context.Context, r IdentifyDeviceRequest) (Device, error)
}

// IdentifyDeviceRequest has the email address and the device token of a sign-in.
type IdentifyDeviceRequest struct {
	Email       string `json:"email"`
	DeviceToken string `json:"device_token"`
	// SignInToken takes the place of both in the second step of a sign-in. If it is not valid, the call fails.
	SignInToken string `json:"sign_in_token,omitempty"`
}

// Device is a client that has signed in to an account before.
type Device struct {
	// Name stays the same when the device's token is renewed. It is empty if the token is not valid for the account.
	Name string `json:"name,omitempty"`
}
