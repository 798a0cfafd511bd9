package httpapi_test

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"math"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"holon/transport/web"
)

const formType = "application/x-www-form-urlencoded"

// echo has one route, which keeps its input.
type echo[In any] struct {
	*testAPI
	got *In
}

func newEcho[In any](t testing.TB, method, path string) *echo[In] {
	e := new(echo[In])
	e.testAPI = newTestAPI(t, func(a *web.API) {
		web.Add(a, public(method, path), func(_ context.Context, in *In) (*struct{}, error) {
			e.got = in
			return nil, nil
		})
	})
	return e
}

// input sends a request that must succeed, and returns what the handler got.
func (e *echo[In]) input(t *testing.T, method, target, body string, headers ...string) *In {
	t.Helper()
	w := e.do(t, method, target, textBody(body), headers...)
	require.Equal(t, http.StatusNoContent, w.Code, "%s: %s", target, w.Body)
	return e.got
}

// invalid sends a request that must get 422, and returns the error of the first field.
func (e *echo[In]) invalid(t *testing.T, method, target, body string, headers ...string) web.FieldError {
	t.Helper()
	w := e.do(t, method, target, textBody(body), headers...)
	require.Equal(t, http.StatusUnprocessableEntity, w.Code, "%s %s %q: the handler got %+v", target, body, headers, e.got)
	p := problemOf(t, w.Code, w)
	require.NotEmpty(t, p.Errors)
	return p.Errors[0]
}

// wrapped is a huma.ParamWrapper.
type wrapped[T any] struct{ Value T }

func (w *wrapped[T]) Receiver() reflect.Value { return reflect.ValueOf(w).Elem().Field(0) }

func (*wrapped[T]) Schema(r huma.Registry) *huma.Schema {
	return huma.SchemaFromType(r, reflect.TypeFor[T]())
}

// Embedded has a field of the same name as its parent.
type Embedded[T any] struct {
	Query T `query:"embedded"`
}

// everywhere has a T in each place that a parameter can have.
type everywhere[T any] struct {
	Embedded[T]
	Path    T            `path:"n"`
	Query   T            `query:"n"`
	Hidden  T            `query:"hidden" hidden:"true"`
	Wrapped wrapped[T]   `query:"wrapped"`
	Map     map[string]T `query:"map,deepObject"`
	Object  struct {
		N T `json:"n,omitempty"`
	} `query:"object,deepObject"`
	Header  T `header:"x-n"`
	Cookie  T `cookie:"n"`
	RawBody huma.MultipartFormFiles[struct {
		N T `form:"n" required:"false"`
	}]
}

// testRange sends the largest value of a type, and values that the type cannot hold, in each place.
func testRange[T any](t *testing.T, largest T, largestText string, beyond ...string) {
	t.Run(reflect.TypeFor[T]().String(), func(t *testing.T) {
		t.Parallel()
		e := newEcho[everywhere[T]](t, "POST", "/rows/{n}")
		require.Empty(t, e.log.String())
		names := []string{"embedded", "n", "hidden", "wrapped", "map[key]", "object[n]"}
		in := e.input(t, "POST", "/rows/"+largestText+"?"+strings.Join(names, "="+largestText+"&")+"="+largestText, "n="+largestText,
			"Content-Type", formType, "X-N", largestText, "Cookie", "n="+largestText)
		for i, got := range []T{in.Embedded.Query, in.Path, in.Query, in.Hidden, in.Wrapped.Value, in.Map["key"], in.Object.N, in.Header, in.Cookie, in.RawBody.Data().N} {
			require.Equal(t, largest, got, "place %d", i)
		}
		for _, n := range beyond {
			fault := e.invalid(t, "POST", "/rows/"+n, "", "Content-Type", formType)
			require.Equal(t, "path.n", fault.Location)
			require.Equal(t, "type", fault.Rule())
			for _, name := range names {
				e.invalid(t, "POST", "/rows/1?"+name+"="+url.QueryEscape(n), "", "Content-Type", formType)
			}
			e.invalid(t, "POST", "/rows/1", "", "Content-Type", formType, "X-N", n)
			e.invalid(t, "POST", "/rows/1", "", "Content-Type", formType, "Cookie", "n="+n)
			e.invalid(t, "POST", "/rows/1", "n="+url.QueryEscape(n), "Content-Type", formType)
		}
	})
}

func TestNumbersBeyondTheirTypeAreRefused(t *testing.T) {
	t.Parallel()
	testRange[int8](t, math.MaxInt8, "127", "128", "-129")
	testRange[int16](t, math.MaxInt16, "32767", "32768", "+032768")
	testRange[int32](t, math.MaxInt32, "2147483647", "4294967303", "-2147483649", "9223372036854775807")
	testRange[int64](t, math.MaxInt64, "9223372036854775807", "9223372036854775808")
	testRange[uint8](t, math.MaxUint8, "255", "300")
	testRange[uint16](t, math.MaxUint16, "65535", "65536")
	testRange[uint32](t, math.MaxUint32, "4294967295", "4294967296", "18446744073709551615")
	testRange[float32](t, math.MaxFloat32, "3.4028235e38", "1e39", "-1e39", "NaN")
	testRange[float64](t, math.MaxFloat64, "1.7976931348623157e308", "1e309", "NaN", "-Inf")

	type rowID int32
	e := newEcho[struct {
		ID rowID `path:"id"`
	}](t, "DELETE", "/rows/{id}")
	require.Equal(t, rowID(7), e.input(t, "DELETE", "/rows/7", "").ID)
	require.Equal(t, "expected number in the range of int32", e.invalid(t, "DELETE", "/rows/4294967303", "").Message)
}

func TestListsGetAllTheirValues(t *testing.T) {
	t.Parallel()
	type color string
	e := newEcho[struct {
		IDs      []int16   `query:"id" maxItems:"3"`
		Colors   []color   `query:"color"`
		Ratios   []float64 `query:"ratio" minimum:"0"`
		Exploded []string  `query:"tag,explode"`
		Header   []int     `header:"X-Id"`
	}](t, "GET", "/rows")
	require.Empty(t, e.log.String())
	for _, query := range []string{"id=1,2,3", "id=1&id=2&id=3", "id=1,2&color=red&id=3", "id=&id=1,2&id=3&id="} {
		require.Equal(t, []int16{1, 2, 3}, e.input(t, "GET", "/rows?"+query, "").IDs, query)
	}
	in := e.input(t, "GET", "/rows?color=blue&color=grey&tag=x,y&tag=z", "", "X-Id", "1, 2", "X-Id", "3")
	require.Equal(t, []any{[]color{"blue", "grey"}, []string{"x,y", "z"}, []int{1, 2, 3}}, []any{in.Colors, in.Exploded, in.Header})
	for _, query := range []string{"id=1&id=70000", "id=1&id=x", "id=1,2&id=3,4", "ratio=1,NaN", "ratio=1&ratio=-1"} {
		e.invalid(t, "GET", "/rows?"+query, "")
	}
}

func TestListsGetTheirDefaults(t *testing.T) {
	t.Parallel()
	type lists struct {
		Colors   []string `query:"color" default:"red, green"`
		Sizes    []int    `query:"size" default:"[1,2]"`
		Exploded []string `query:"tag,explode" default:"[\"a,b\",\"c\"]"`
		Header   []int    `header:"X-Id" default:"[9]"`
	}
	e := newEcho[lists](t, "GET", "/rows")
	require.Equal(t, lists{[]string{"red", "green"}, []int{1, 2}, []string{"a,b", "c"}, []int{9}}, *e.input(t, "GET", "/rows", ""))
	require.Equal(t, []int{0}, e.input(t, "GET", "/rows?size=0", "").Sizes)
	require.Equal(t, []int{1, 2}, e.input(t, "GET", "/rows?size=&size=", "").Sizes)
}

func TestRepeatedScalarIsRefused(t *testing.T) {
	t.Parallel()
	e := newEcho[everywhere[int]](t, "POST", "/rows/{n}")
	for _, query := range []string{"n=1&n=2", "n=&n=2", "map[a]=1&map[a]=2", "object[n]=1&object[n]=2"} {
		require.Contains(t, e.invalid(t, "POST", "/rows/1?"+query, "", "Content-Type", formType).Message, "at most one value")
	}
	e.invalid(t, "POST", "/rows/1", "", "Content-Type", formType, "X-N", "1", "X-N", "2")
	require.Contains(t, []int{1, 2}, e.input(t, "POST", "/rows/1", "", "Content-Type", formType, "Cookie", "n=1; n=2").Cookie, "its user cannot mend that")
	e.invalid(t, "POST", "/rows/1", "n=&n=2", "Content-Type", formType)
	require.Equal(t, 5, e.input(t, "POST", "/rows/1?n=5&n=5", "", "Content-Type", formType).Query, "equal values leave no doubt")

	texts := newEcho[everywhere[string]](t, "POST", "/rows/{n}")
	require.Equal(t, "a,b", texts.input(t, "POST", "/rows/1", "", "Content-Type", formType, "X-N", "a", "X-N", "b").Header)
}

func TestQueryArrivesAsWritten(t *testing.T) {
	t.Parallel()
	type search struct {
		Q     string `query:"q"`
		Exact bool   `query:"exact"`
	}
	e := newEcho[search](t, "GET", "/rows")
	for query, want := range map[string]search{
		"q=a;b": {Q: "a;b"}, "exact&q=a;b+c": {"a;b c", true}, "q=a&exact": {"a", true}, "exact=&q": {},
		"q&q": {}, "%71": {}, "exact&exact": {Exact: true}, "%65xact&q=a": {"a", true},
	} {
		t.Run(query, func(t *testing.T) {
			require.Equal(t, want, *e.input(t, "GET", "/rows?"+query, ""))
		})
	}
	require.Equal(t, "query.a;b", e.invalid(t, "GET", "/rows?a;b", "").Location)

	w := httptest.NewRecorder() // a configured route that leads to a module takes another way
	e.ServeModule(w, httptest.NewRequest(http.MethodGet, "/rows?q=%zz", nil), "books")
	require.Equal(t, 422, w.Code)

	form := newEcho[everywhere[string]](t, "POST", "/rows/{n}")
	require.Equal(t, "a;b", form.input(t, "POST", "/rows/1", "n=a;b", "Content-Type", formType).RawBody.Data().N)
}

func TestQueriesAsBrowsersSendThem(t *testing.T) {
	t.Parallel()
	type rowID int64
	type search struct {
		Q      string          `query:"q"`
		Exact  bool            `query:"exact"`
		Since  time.Time       `query:"since"`
		Tags   []string        `query:"tag"`
		States []string        `query:"state" enum:"open,closed"`
		Rows   []rowID         `query:"row" uniqueItems:"true"`
		Flags  []bool          `query:"flag"`
		Owners []uuid.UUID     `query:"owner"`
		Rank   int             `query:"rank" enum:"1,2"`
		Moods  []mood          `query:"mood"`
		Hour   time.Time       `query:"hour" timeFormat:"3PM"`
		ByName map[string]mood `query:"by,deepObject" json:"-"`
	}
	bound := newTestAPI(t, func(a *web.API) { web.Bind(a, public("GET", "/rows"), same[search]) })
	added := newEcho[search](t, "GET", "/rows")
	owner := uuid.New()
	for query, want := range map[string]search{
		"q=a%0Ab%09":                      {Q: "a\nb\t"},
		"exact=on&flag=on,off":            {Exact: true, Flags: []bool{true, false}},
		"since=2027-03-01T10:00:00+05:30": {Since: time.Date(2027, 3, 1, 10, 0, 0, 0, time.FixedZone("", 330*60))},
		"tag=Doe%2C+Jo&tag=b,c":           {Tags: []string{"Doe, Jo", "b", "c"}},
		"state=open%2Cclosed&row=1%2C2":   {States: []string{"open", "closed"}, Rows: []rowID{1, 2}},
		"rank=2&owner=" + owner.String():  {Rank: 2, Owners: []uuid.UUID{owner}},
		"mood=calm%2Cwild&hour=4PM":       {Moods: []mood{"calm", "wild"}, Hour: time.Date(0, 1, 1, 16, 0, 0, 0, time.UTC)},
		"by[a]=&by[b]=calm":               {ByName: map[string]mood{"b": "calm"}},
		"q=a&utm_source=mail&fbclid=x":    {Q: "a"},
	} {
		require.Equal(t, want, *added.input(t, "GET", "/rows?"+query, ""), query)
		encoded, err := json.Marshal(want)
		require.NoError(t, err)
		require.JSONEq(t, strings.ReplaceAll(string(encoded), "null", "[]"), bound.replyTo(t, "GET", "/rows?"+query, ""), query)
	}
	for query, want := range map[string]string{
		"q=a%00":                 "query.q: expected text in UTF-8 without NUL",
		"q=%ff":                  "query.q: expected text in UTF-8 without NUL",
		"since=2027-03-01T10:00": "query.since: expected string to be RFC 3339 date-time",
		"rank=3":                 `query.rank: expected value to be one of "1, 2"`,
		"row=1,01":               "query.row: expected array items to be unique",
		"qq=a":                   "query.qq: unknown query parameter",
	} {
		require.Equal(t, want, added.faultOf(t, "GET", "/rows?"+query, ""))
		require.Equal(t, want, bound.faultOf(t, "GET", "/rows?"+query, ""))
	}
}

// Switch is embedded in settings.
type Switch struct {
	On bool `json:"on,omitempty" default:"true"`
}

type settings struct {
	Switch
	Count   int               `json:"count,omitempty" default:"3"`
	Name    string            `json:"name,omitempty" default:"x"`
	Tags    []string          `json:"tags,omitempty" default:"a,b"`
	Limit   *int              `json:"limit,omitempty" default:"5" nullable:"true"`
	Inner   Switch            `json:"inner,omitzero"`
	Pointer *Switch           `json:"pointer,omitempty"`
	List    []Switch          `json:"list,omitempty"`
	Map     map[string]Switch `json:"map,omitempty"`
	Next    *settings         `json:"next,omitempty"`
}

type settingsIn struct {
	Page     int `query:"page" default:"1"`
	Body     settings
	resolved bool
}

func (in *settingsIn) Resolve(huma.Context) []error {
	in.resolved = in.Body.On
	return nil
}

func TestDefaultsAreForAbsentValuesOnly(t *testing.T) {
	t.Parallel()
	e := newEcho[settingsIn](t, "POST", "/settings")
	on, off := Switch{true}, Switch{false}
	defaults := settings{Switch: on, Count: 3, Name: "x", Tags: []string{"a", "b"}, Limit: new(5), Inner: on}

	in := e.input(t, "POST", "/settings?page=0", `{"on":false,"count":0,"name":"","tags":[],"limit":0,"inner":{"on":false},
		"pointer":{"on":false},"list":[{"on":false},{}]}`)
	require.Equal(t, settingsIn{Body: settings{Tags: []string{}, Limit: new(0), Pointer: &off, List: []Switch{off, on}}}, *in)

	in = e.input(t, "POST", "/settings", `{"count":null}`)
	require.Equal(t, settingsIn{Page: 1, Body: defaults, resolved: true}, *in)
	in.Body.Tags[0], *in.Body.Limit = "changed", 6 // the next request must not see this

	in = e.input(t, "POST", "/settings", `{"limit":null,"pointer":{},"map":{"a":{"on":false},"b":{}},"next":{}}`)
	want := defaults
	want.Limit, want.Pointer, want.Map, want.Next = nil, &on, map[string]Switch{"a": off, "b": on}, &defaults
	require.Equal(t, want, in.Body)
	require.Contains(t, string(e.Document()), `"default": true`)
}

// cents is sent as euros.
type cents int64

func (c *cents) UnmarshalJSON(text []byte) error {
	err := json.Unmarshal(text, (*int64)(c))
	*c *= 100
	return err
}

func TestDefaultIsNotDecodedAgain(t *testing.T) {
	t.Parallel()
	e := newEcho[struct {
		Body struct {
			Fee cents `json:"fee,omitempty" default:"50"`
		}
	}](t, "POST", "/orders")
	require.Equal(t, cents(50), e.input(t, "POST", "/orders", "{}").Body.Fee)
}

func TestFormFieldsGetTheirDefaults(t *testing.T) {
	t.Parallel()
	type fields struct {
		Count int      `form:"count" default:"3" required:"false"`
		Name  string   `form:"name" default:"x" required:"false"`
		Tags  []string `form:"tag" default:"a,b" required:"false"`
	}
	e := newEcho[struct {
		RawBody huma.MultipartFormFiles[fields]
	}](t, "POST", "/settings")
	for body, want := range map[string]fields{
		"count=":                    {3, "x", []string{"a", "b"}},
		"count=0&name=&tag=c&tag=d": {0, "", []string{"c", "d"}},
	} {
		require.Equal(t, want, *e.input(t, "POST", "/settings", body, "Content-Type", formType).RawBody.Data(), body)
	}
}

// Paging is a struct with parameters.
type Paging struct {
	Page int `query:"page"`
}

// uuids and quoted read their own text.
type (
	uuids  struct{ all []uuid.UUID }
	quoted int64
)

func (u *uuids) UnmarshalText(text []byte) error {
	for part := range bytes.SplitSeq(text, []byte(",")) {
		id, err := uuid.ParseBytes(part)
		if err != nil {
			return err
		}
		u.all = append(u.all, id)
	}
	return nil
}

func (q *quoted) UnmarshalText(text []byte) error { return json.Unmarshal(text, (*int64)(q)) }

func TestTypesOfParameters(t *testing.T) {
	t.Parallel()
	e := newEcho[struct {
		Paging
		ID      uuid.UUID   `path:"id" json:"id"`
		IDs     uuids       `query:"ids"`
		Since   time.Time   `query:"since"`
		Address netip.Addr  `query:"address"`
		Link    url.URL     `query:"link"`
		Session http.Cookie `cookie:"session"`
		Request *http.Request
		Skipped string `json:"-"`
		Body    struct {
			S quoted `json:"s"`
		}
	}](t, "POST", "/rows/{id}")
	require.Empty(t, e.log.String())
	id := uuid.New()
	in := e.input(t, "POST", "/rows/"+id.String()+"?since=2026-01-02T00:00:00Z&address=::1&ids="+id.String()+","+id.String(), `{"s":"7"}`, "Cookie", "session=a")
	require.Equal(t, []any{id, []uuid.UUID{id, id}, 2026, "::1", "a", quoted(7)},
		[]any{in.ID, in.IDs.all, in.Since.Year(), in.Address.String(), in.Session.Value, in.Body.S})
}

func TestResponseThatCannotBeEncodedIs500(t *testing.T) {
	t.Parallel()
	type output struct {
		ContentType  string `header:"Content-Type"`
		CacheControl string `header:"Cache-Control"`
		Body         float64
	}
	for says, out := range map[string]output{"NaN": {"", "max-age=60", math.NaN()}, "text/csv": {"text/csv", "", 1}} {
		e := newTestAPI(t, func(a *web.API) {
			web.Add(a, public("GET", "/average"), func(context.Context, *struct{}) (*output, error) { return &out, nil })
		})
		var w *httptest.ResponseRecorder
		require.NotPanics(t, func() { w = e.do(t, "GET", "/average", nil) }, "the connection is dropped")
		require.Equal(t, "internal error", problemOf(t, 500, w).Detail)
		require.Empty(t, w.Header().Get("Cache-Control"))
		require.Regexp(t, "encode the response: .*"+says, e.log.String())
		require.Equal(t, 1, e.requestCount(t, "GET", "/average", "500"))
	}
}

func TestCompressedBodyIs415(t *testing.T) {
	t.Parallel()
	compress := func(body string) string {
		var out strings.Builder
		w := gzip.NewWriter(&out)
		_, err := w.Write([]byte(body))
		require.NoError(t, err)
		require.NoError(t, w.Close())
		return out.String()
	}
	e := newEcho[struct{ Body Switch }](t, "POST", "/settings")
	w := e.do(t, "POST", "/settings", textBody(compress("{}")), "Content-Encoding", "gzip")
	require.Contains(t, problemOf(t, 415, w).Hint, "uncompressed")
	require.Equal(t, "identity", w.Header().Get("Accept-Encoding"))
	e.input(t, "POST", "/settings", "{}", "Content-Encoding", "UTF-8") // a common mistake that does no harm

	form := newEcho[everywhere[string]](t, "POST", "/rows/{n}")
	for _, mediaType := range []string{formType, "multipart/form-data; boundary=x"} {
		form.refused(t, 415, "POST", "/rows/1", textBody(compress("n=1")), "Content-Encoding", "gzip", "Content-Type", mediaType)
	}

	raw := newEcho[struct{ RawBody []byte }](t, "POST", "/files")
	raw.input(t, "POST", "/files", compress("{}"), "Content-Encoding", "gzip")
}
