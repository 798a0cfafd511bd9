package httpapi_test

import (
	"context"
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/transport/contract"
	"holon/transport/web"
)

type (
	flatBooking struct {
		Room   string        `json:"room" minLength:"1"`
		Nights int           `json:"nights,omitempty" default:"1"`
		Guests []string      `json:"guests" required:"false"`
		Once   contract.Once `json:"once"`
	}
	Stay struct {
		Room   string   `json:"room" minLength:"1"`
		Nights int      `json:"nights,omitempty" default:"1"`
		Guests []string `json:"guests" required:"false"`
	}
	BookingKey struct {
		Once contract.Once `json:"once"`
	}
	BookingParts struct {
		Stay
		*BookingKey
	}
)

// bookingAPI has a route that replies with the request that its method gets.
func bookingAPI[Booking any](t *testing.T) *testAPI {
	return newTestAPI(t, func(a *web.API) {
		web.Bind(a, public("POST", "/bookings"), func(_ context.Context, b Booking) (flat flatBooking, err error) {
			encoded, err := json.Marshal(b)
			require.NoError(t, err)
			return flat, json.Unmarshal(encoded, &flat)
		})
	})
}

func TestMovedFieldsChangeNoRoute(t *testing.T) {
	t.Parallel()
	type embedded struct {
		Stay
		BookingKey
	}
	type pointers struct {
		*Stay
		*BookingKey
	}
	flat := bookingAPI[flatBooking](t)
	for name, moved := range map[string]*testAPI{
		"embedded": bookingAPI[embedded](t),
		"pointers": bookingAPI[pointers](t),
		"deep":     bookingAPI[struct{ BookingParts }](t),
	} {
		t.Run(name, func(t *testing.T) {
			require.JSONEq(t, flat.inDocument(t, "paths", "/bookings"), moved.inDocument(t, "paths", "/bookings"))
			for _, body := range []string{`{"room":"a"}`, `{"room":"a","nights":0,"once":{"key":"forged"}}`} {
				for _, headers := range [][]string{nil, {"Idempotency-Key", "k"}} {
					require.JSONEq(t, flat.replyTo(t, "POST", "/bookings", body, headers...), moved.replyTo(t, "POST", "/bookings", body, headers...))
				}
			}
			require.Contains(t, moved.replyTo(t, "POST", "/bookings", `{"room":"a"}`, "Idempotency-Key", "k"), `"key":"k"`)
			require.Contains(t, moved.faultOf(t, "POST", "/bookings", `{"room":""}`), "body.room")
			require.Empty(t, moved.log.String())
		})
	}
}
