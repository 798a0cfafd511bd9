package httpapi_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"testing"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"holon/transport/contract"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/web"
)

func requireRefused(t *testing.T, want string, routes func(*web.API)) {
	t.Helper()
	_, err := mountSurfaces(httpapi.Surface{Module: "books", Routes: routes})
	require.ErrorContains(t, err, want)
}

// refusedRequest checks that Bind stops the start for a method's request.
func refusedRequest[Req any](t *testing.T, method, path, want string) {
	t.Helper()
	requireRefused(t, want, func(a *web.API) { web.Bind(a, public(method, path), same[Req]) })
}

// refusedInput checks that Add stops the start for an input.
func refusedInput[In any](t *testing.T, path, want string) {
	t.Helper()
	requireRefused(t, want, func(a *web.API) {
		web.Add(a, public("POST", path), func(context.Context, *In) (*struct{}, error) { return nil, nil })
	})
}

// refusedBody checks that both stop the start for the type of a body.
func refusedBody[T any](t *testing.T, want string) {
	t.Helper()
	refusedRequest[T](t, "POST", "/x", want)
	refusedInput[struct{ Body []T }](t, "/x", want)
}

func TestStartNamesWhatNothingFills(t *testing.T) {
	t.Parallel()
	type untagged struct{ ID int }
	type tagged struct {
		ID int `json:"-" path:"id"`
	}
	type member struct {
		Text string `json:"text"`
	}
	type paging Paging
	refusedRequest[untagged](t, "POST", "/x/{id}", `POST /x/{id}: no field gets the placeholder {id}: give a field of the input the tag path:"id"`)
	refusedRequest[struct{}](t, "GET", "/x/:id", "a placeholder is written {id}, not :id")
	refusedRequest[untagged](t, "GET", "/x", "GET /x: field ID of httpapi_test.untagged: nothing fills the field, because a GET has no body")
	refusedRequest[[]string](t, "GET", "/x", "a GET has no body")
	refusedRequest[tagged](t, "GET", "/x", "field ID of httpapi_test.tagged: nothing fills the field: add the placeholder {id}")
	refusedRequest[struct{ *TicketRef }](t, "POST", "/x/{id}", "embed the struct without *")
	refusedRequest[struct {
		Filter map[string]string `json:"-" query:"filter"`
	}](t, "POST", "/x", "use a string")
	requireRefused(t, "POST /x: the route is Keyed, but no field gets the key: add a contract.Once to httpapi_test.member", func(a *web.API) {
		web.Bind(a, web.Route{Method: "POST", Path: "/x", ID: "x", Keyed: true}, same[member])
	})

	refusedInput[struct{}](t, "/x/{id}", "no field gets the placeholder {id}")
	refusedInput[struct{}](t, "/x/:id", "a placeholder is written {id}, not :id")
	refusedInput[tagged](t, "/x", "add the placeholder {id}")
	refusedInput[member](t, "/x", "field Text of httpapi_test.member: the JSON body is the field Body of the input")
	refusedInput[struct{ *Paging }](t, "/x", "embed the struct without *")
	refusedInput[struct{ paging }](t, "/x", "begin the type's name with a capital letter")
	refusedInput[struct{ Nested Paging }](t, "/x", "embed a struct with parameters")
	refusedInput[struct{ RawBody string }](t, "/x", "use []byte")
	refusedInput[struct {
		private int `query:"private"`
	}](t, "/x", "export the field")
	refusedInput[struct {
		Stray string `form:"stray"`
	}](t, "/x", "the tag form belongs inside huma.MultipartFormFiles")
	refusedInput[struct {
		RawBody huma.MultipartFormFiles[untagged]
	}](t, "/x", "a field of a form needs the tag form")
	refusedInput[struct {
		Body    member
		RawBody huma.MultipartFormFiles[struct{}]
	}](t, "/x", "because RawBody is a form")

	refusedBody[struct{ member }](t, "whose type is not exported")
	type Other struct{ ID int }
	type Another struct{ ID int }
	refusedBody[struct {
		Other
		Another
	}](t, `another one is also called "ID"`)
	refusedBody[struct{ Done func() }](t, "JSON has no func()")
	refusedBody[struct{ Link url.URL }](t, "a JSON string cannot fill a url.URL")
	refusedBody[struct{ Any fmt.Stringer }](t, "JSON cannot fill the interface")
	refusedBody[struct{ ByPrice map[float64]int }](t, "cannot be the key of a map")
	refusedBody[struct {
		Inner member `json:",embed"`
	}](t, "the json option embed")

	requireRefused(t, "whose type is not exported", func(a *web.API) { addDownload(a, "/x", struct{ paging }{}) })
	requireRefused(t, "field Text of httpapi_test.member: the JSON body is the field Body of the output", func(a *web.API) {
		web.Add(a, public("GET", "/x"), func(context.Context, *struct{}) (*member, error) { return nil, nil })
	})
}

// addressList decodes itself, so the tags of its items have no schema.
type addressList []struct {
	Zip string `json:"zip" maxLength:"5"`
}

func (*addressList) UnmarshalJSON([]byte) error { return nil }

// ownDefault decodes itself, so nothing could apply its default.
type ownDefault struct {
	Size int `json:"size,omitempty" default:"20"`
}

func (*ownDefault) UnmarshalJSON([]byte) error { return nil }

func TestTagThatCannotApplyStopsTheStart(t *testing.T) {
	t.Parallel()
	type onText struct {
		Qty string `minimum:"1"`
	}
	refusedBody[onText](t, "field Qty of httpapi_test.onText: the tag minimum cannot apply to string, only to numbers")
	refusedBody[struct {
		N int `maxLength:"5"`
	}](t, "the tag maxLength cannot apply to int")
	refusedBody[struct {
		N int `format:"email"`
	}](t, "the format email cannot apply")
	refusedBody[struct {
		ID uuid.UUID `minimum:"1"`
	}](t, "the tag minimum cannot apply to uuid.UUID")
	refusedBody[struct {
		Name string `maxItems:"5"`
	}](t, "the tag maxItems cannot apply")
	refusedBody[struct {
		Labels map[string]string `maxLength:"5"`
	}](t, "the tag maxLength cannot apply")
	refusedBody[struct {
		Inner Switch `minProperties:"1"`
	}](t, "the tag minProperties cannot apply")
	refusedBody[struct {
		Raw json.RawMessage `maxLength:"5"`
	}](t, "the tag maxLength cannot apply")
	refusedBody[struct {
		Name string `maxlength:"5"`
	}](t, "the tag maxlength has no effect: write maxLength")
	refusedBody[struct {
		At time.Time `format:"time"`
	}](t, "a time in JSON is a date or a date-time")
	refusedBody[struct {
		At time.Time `timeFormat:"2006-01-02"`
	}](t, "the tag timeFormat applies only to parameters")
	refusedBody[struct {
		N int `json:"n,omitempty" minimum:"1" default:"0"`
	}](t, "the default 0 is not valid: expected number >= 1")
	refusedBody[struct {
		Price float64 `multipleOf:"0"`
	}](t, "multipleOf must be a number above 0")
	refusedBody[struct{ Addresses addressList }](t, "the tags of field Zip")
	refusedBody[struct{ Page ownDefault }](t, "a default cannot apply within a type that decodes itself")
	refusedInput[struct {
		RawBody huma.MultipartFormFiles[struct {
			File huma.FormFile `form:"file" maxLength:"5"`
		}]
	}](t, "/x", "the tag maxLength cannot apply to a file")
	refusedBody[struct{ Title contract.Optional[string] }](t, "needs the json option omitzero")
	refusedInput[struct {
		Limit int `query:"limit" maximum:"10" default:"50"`
	}](t, "/x", "the default is not valid: expected number <= 10")
	refusedInput[struct {
		Limit int `query:"limit" pattern:"^1"`
	}](t, "/x", "the tag pattern cannot apply to int")
}
