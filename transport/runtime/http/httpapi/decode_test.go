package httpapi_test

import (
	"context"
	"encoding/json"
	"encoding/json/jsontext"
	"fmt"
	"math/big"
	"net/http"
	"reflect"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/pgtype"
	"github.com/shopspring/decimal"
	"github.com/stretchr/testify/require"

	"holon/transport/contract"
	"holon/transport/runtime/encoding/plain"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/web"
)

// checkBodies sends bodies to a method that replies with its request. A wanted text is the reply if it begins with {, and otherwise the
// first fault. An empty one stands for the body itself.
func checkBodies[Req any](t *testing.T, rows map[string]string, options ...func(*httpapi.Params)) *testAPI {
	t.Helper()
	e := newTestAPI(t, func(a *web.API) { web.Bind(a, public("POST", "/x"), same[Req]) }, options...)
	mismatches := e.collectMismatches()
	for body, want := range rows {
		switch {
		case want == "":
			require.Equal(t, body+"\n", e.replyTo(t, "POST", "/x", body))
		case want[0] == '{':
			require.Equal(t, want+"\n", e.replyTo(t, "POST", "/x", body), body)
		default:
			require.Equal(t, want, e.faultOf(t, "POST", "/x", body), body)
		}
	}
	require.Empty(t, *mismatches)
	return e
}

func lenient(p *httpapi.Params) { p.Lenient = true }

func TestRepeatedMemberIsRefused(t *testing.T) {
	t.Parallel()
	type request struct {
		Qty  int `json:"qty,omitempty" minimum:"1"`
		Addr *struct {
			Zip string `json:"zip,omitempty" maxLength:"5"`
		} `json:"addr,omitempty"`
		Stock map[int]int     `json:"stock,omitempty"`
		Raw   json.RawMessage `json:"raw,omitempty"`
	}
	rows := map[string]string{
		`{"qty":-5,"qty":null}`:                  "body.qty: expected number >= 1",
		`{"qty":null,"q\u0074y":5}`:              "body.qty: the member is repeated",
		`{"addr":{"zip":"123456789"},"addr":{}}`: "body.addr.zip: expected length <= 5",
		`{"addr":{"zip":"1"},"addr":{}}`:         "body.addr: the member is repeated",
		`{"stock":{"1":1,"01":2}}`:               "body.stock.01: the member is repeated",
		`{"raw":{"a":1,"a":2}}`:                  "body.raw: invalid value",
		`{"qty":null,"addr":null}`:               `{}`,
	}
	checkBodies[request](t, rows)
	rows[`{"QTY":-5,"other":[{}]}`] = `{}`
	checkBodies[request](t, rows, lenient)
}

func TestNumbersAreExact(t *testing.T) {
	t.Parallel()
	checkBodies[struct {
		Price  float64         `json:"price,omitempty" multipleOf:"0.01"`
		Ratio  float32         `json:"ratio,omitempty" exclusiveMinimum:"0" maximum:"0.1"`
		Count  int64           `json:"count,omitempty" maximum:"9007199254740992"`
		ID     uint64          `json:"id,omitempty,string" minimum:"10"`
		Amount decimal.Decimal `json:"amount,omitzero" minimum:"0" multipleOf:"0.01"`
		Any    decimal.Decimal `json:"any,omitzero"`
		Serial int64           `json:"serial,omitempty" enum:"9007199254740993"`
		Limit  decimal.Decimal `json:"limit,omitzero" maximum:"99999999999999999.99"`
		Big    *big.Int        `json:"big,omitempty" minimum:"1"`
	}](t, map[string]string{
		`{"price":19.99}`:                          "",
		`{"price":5}`:                              "",
		`{"price":19.999}`:                         "body.price: expected number to be a multiple of 0.01",
		`{"ratio":0.1}`:                            "",
		`{"ratio":1e-50}`:                          "body.ratio: expected number > 0",
		`{"count":9007199254740993}`:               "body.count: expected number <= 9.007199254740992e+15",
		"\ufeff" + `{"count":1.0E7}`:               `{"count":10000000}`,
		`{"count":1e999999999}`:                    "body.count: expected number in the range of int64",
		`{"id":"18446744073709551615"}`:            "",
		`{"id":"9"}`:                               "body.id: expected number >= 10",
		`{"id":12}`:                                "body.id: expected string",
		`{"amount":"123456789012345678.91"}`:       "",
		`{"amount":19.99}`:                         `{"amount":"19.99"}`,
		`{"amount":"-5"}`:                          "body.amount: expected number >= 0",
		`{"amount":-0.01}`:                         "body.amount: expected number >= 0",
		`{"amount":"123456789012345678.911"}`:      "body.amount: expected number to be a multiple of 0.01",
		`{"serial":9007199254740993}`:              "",
		`{"serial":9007199254740992}`:              `body.serial: expected value to be one of "9007199254740993"`,
		`{"limit":"100000000000000000"}`:           "body.limit: expected number <= 99999999999999999.99",
		`{"big":` + strings.Repeat("9", 500) + `}`: "body.big: expected number in the range of 400 digits",
		`{"any":"x"}`:                              "body.any: invalid value",
		`{"any":"1e2000000000"}`:                   "body.any: expected number in the range of 400 digits",
		`{"big":123456789012345678901234567890}`:   "",
		`{"big":-123456789012345678901234567890}`:  "body.big: expected number >= 1",
	})
}

func TestDatesAreDates(t *testing.T) {
	t.Parallel()
	e := checkBodies[struct {
		Day  time.Time   `json:"day,omitzero" format:"date" default:"2027-01-01"`
		Days []time.Time `json:"days,omitempty" format:"date"`
		At   *time.Time  `json:"at,omitempty"`
	}](t, map[string]string{
		`{"day":"2027-03-01","days":["2027-03-02"],"at":"2027-03-01T10:00:00.5+05:30"}`: "",
		`{}`:                                 `{"day":"2027-01-01"}`,
		`{"day":"2027-03-01T00:00:00Z"}`:     "body.day: expected string to be RFC 3339 date",
		`{"at":"2027-03-01"}`:                "body.at: expected string to be RFC 3339 date-time",
		`{"at":"2027-03-01T10:00:00+24:00"}`: "body.at: expected string to be RFC 3339 date-time",
	})
	require.Contains(t, string(e.Document()), `"format": "date"`)
}

// secretText never shows its value.
type secretText string

func (secretText) MarshalText() ([]byte, error) { return []byte("***"), nil }

func TestUniqueItemsAreDistinctValues(t *testing.T) {
	t.Parallel()
	const repeated = ": expected array items to be unique"
	id := uuid.NewString()
	checkBodies[struct {
		Tags     []string    `json:"tags,omitempty" uniqueItems:"true"`
		Switches []Switch    `json:"switches,omitempty" uniqueItems:"true"`
		IDs      []uuid.UUID `json:"ids,omitempty" uniqueItems:"true"`
	}](t, map[string]string{
		`{"tags":["a","b"],"switches":[{"on":true}]}`: "",
		`{"tags":[{}]}`:                                        "body.tags[0]: expected string",
		`{"tags":["a","\u0061"]}`:                              "body.tags" + repeated,
		`{"switches":[{"on":true},{}]}`:                        "body.switches" + repeated,
		`{"ids":["` + id + `","` + strings.ToUpper(id) + `"]}`: "body.ids" + repeated,
		`{"ids":["x"]}`:                                        "body.ids[0]: invalid value",
	})
	secrets := newEcho[struct {
		Body []secretText `uniqueItems:"true"`
	}](t, "POST", "/x")
	require.Len(t, secrets.input(t, "POST", "/x", `["a","b"]`).Body, 2)
}

// shout reads its JSON with the method of encoding/json/v2.
type shout struct{ Text string }

func (s *shout) UnmarshalJSONFrom(d *jsontext.Decoder) error {
	token, err := d.ReadToken()
	s.Text = strings.ToUpper(token.String())
	return err
}

// trimmed has rules for its members, and tidies them itself.
type trimmed struct {
	Name  string          `json:"name,omitempty" maxLength:"3"`
	Price decimal.Decimal `json:"price,omitzero" minimum:"1"`
	ID    int64           `json:"id,omitempty,string" minimum:"1"`
	Moods []mood          `json:"moods,omitempty"`
}

func (t *trimmed) UnmarshalJSON(text []byte) error {
	type plain trimmed
	err := json.Unmarshal(text, (*plain)(t))
	t.Name = strings.TrimSpace(t.Name)
	return err
}

// point and money both name their fields, but only point reads an object.
type (
	point struct {
		X int `json:"x"`
	}
	money struct {
		Text string `json:"text"`
	}
)

func (p *point) UnmarshalJSON(text []byte) error {
	type plain point
	return json.Unmarshal(text, (*plain)(p))
}

func (m *money) UnmarshalJSON(text []byte) error { return json.Unmarshal(text, &m.Text) }

// nameOrID describes itself with alternatives.
type nameOrID struct{ json.RawMessage }

func (nameOrID) Schema(huma.Registry) *huma.Schema {
	return &huma.Schema{OneOf: []*huma.Schema{{Type: huma.TypeString, MinLength: new(1)}, {Type: huma.TypeInteger}}}
}

func TestTypesDecodeThemselves(t *testing.T) {
	t.Parallel()
	type request struct {
		Note    pgtype.Text `json:"note,omitzero" example:"text"`
		Short   pgtype.Text `json:"short,omitzero" maxLength:"3"`
		Code    pgtype.Text `json:"code,omitzero" enum:"1,2"`
		Count   pgtype.Int4 `json:"count,omitzero" minimum:"1"`
		Shout   *shout      `json:"shout,omitempty"`
		Trimmed *trimmed    `json:"trimmed,omitempty"`
		Point   *point      `json:"point,omitempty"`
		Money   *money      `json:"money,omitempty"`
		Owner   *nameOrID   `json:"owner,omitempty"`
	}
	checkBodies[request](t, map[string]string{
		`{"note":"a","short":"b","count":1}`: "",
		`{"note":null,"short":null}`:         `{}`,
		`{"note":{}}`:                        "body.note: invalid value",
		`{"short":"long"}`:                   "body.short: expected length <= 3",
		`{"count":0}`:                        "body.count: expected number >= 1",
		`{"shout":"x"}`:                      `{"shout":{"Text":"X"}}`,
		`{"trimmed":{"name":" a "}}`:         `{"trimmed":{"name":"a"}}`,
		`{"trimmed":{"name":"long"}}`:        "body.trimmed.name: expected length <= 3",
		`{"trimmed":{"NAME":"long"}}`:        "body.trimmed.NAME: unexpected property",
		`{"trimmed":{"price":5,"id":"1"}}`:   `{"trimmed":{"price":"5","id":"1"}}`,
		`{"trimmed":{"price":"-5"}}`:         "body.trimmed.price: expected number >= 1",
		`{"trimmed":{"id":"-5"}}`:            "body.trimmed.id: expected number >= 1",
		`{"trimmed":{"moods":["sad"]}}`:      `body.trimmed.moods[0]: expected value to be one of "calm, wild"`,
		`{"code":"1"}`:                       "",
		`{"point":{}}`:                       "body.point: expected required property x to be present",
		`{"money":"1 EUR"}`:                  `{"money":{"text":"1 EUR"}}`,
		`{"owner":7}`:                        "",
		`{"owner":""}`:                       "body.owner: expected value to match exactly one schema but matched none",
	}, lenient)
}

func TestPatchTellsNullFromAbsent(t *testing.T) {
	t.Parallel()
	type patch struct {
		Title contract.Optional[string]     `json:"title,omitzero" minLength:"1"`
		Due   contract.Optional[*time.Time] `json:"due,omitzero" format:"date"`
		Owner contract.Optional[*writer]    `json:"owner,omitzero"`
		Tags  contract.Optional[[]string]   `json:"tags,omitzero" maxItems:"1"`
	}
	e := checkBodies[patch](t, map[string]string{
		`{}`:                        "",
		`{"due":null,"owner":null}`: "",
		`{"title":"a","due":"2027-03-01","owner":{"name":"Ada"},"tags":[]}`: "",
		`{"title":null}`:     "body.title: expected string",
		`{"title":""}`:       "body.title: expected length >= 1",
		`{"owner":{}}`:       "body.owner: expected required property name to be present",
		`{"tags":["a","b"]}`: "body.tags: expected array length <= 1",
	})
	require.JSONEq(t, `{"type":["string","null"],"format":"date"}`, e.inDocument(t, "components", "schemas", "BooksPatch", "properties", "due"))
	require.NoError(t, plain.Validate("patch", reflect.TypeFor[patch]()))

	var fromEvent patch
	require.NoError(t, json.Unmarshal([]byte(`{"title":"a","due":null}`), &fromEvent))
	require.Equal(t, patch{Title: contract.Set("a"), Due: contract.Set[*time.Time](nil)}, fromEvent)
}

func TestWrongEncodingIsNamed(t *testing.T) {
	t.Parallel()
	e := newEcho[struct{ Body map[string]string }](t, "POST", "/x")
	for body, want := range map[string]string{
		"{\"name\":\"J\xf6rg\"}": "byte 11 of the body is 0xf6",
		"\xff\xfe{\x00}\x00":     "UTF-16",
		"{\x00}\x00":             "UTF-16",
		`{"a":"\ud83d"}`:         `\ud83d in the body is half of a character`,
		`{"a":"\ude00\ud83d"}`:   `\ude00`,
		`{"a":"\ud83d\u0041"}`:   `\ud83d`,
	} {
		p := e.refused(t, http.StatusBadRequest, "POST", "/x", textBody(body))
		require.Equal(t, "not_utf8", p.Code)
		require.Contains(t, p.Detail, want)
	}
}

// costly has the shapes in which a small body could cause many errors, or much memory.
type costly struct {
	Items []struct {
		SKU, Name, Unit string
		Quantity, Price int
	} `json:"items,omitempty" maxItems:"100"`
	Lists  map[string][]int `json:"lists,omitempty"`
	Tree   *costlyTree      `json:"tree,omitempty"`
	Sparse []struct {
		Slots [500]int64 `json:"slots,omitzero"`
	} `json:"sparse,omitempty"`
	Own  *sparseRows `json:"own,omitempty"`
	Text string      `json:"text,omitempty"`
}

// sparseRows decodes itself.
type sparseRows struct {
	Rows []struct {
		Slots [500]int64 `json:"slots,omitzero"`
	} `json:"rows" minItems:"1"`
}

func (s *sparseRows) UnmarshalJSON(text []byte) error {
	type plain sparseRows
	return json.Unmarshal(text, (*plain)(s))
}

type costlyTree struct {
	Name  string      `json:"name"`
	Child *costlyTree `json:"child,omitempty"`
}

// TestInvalidBodyCostsLikeAValidOne is not parallel, since it counts the memory of the process.
func TestInvalidBodyCostsLikeAValidOne(t *testing.T) {
	e := newTestAPI(t, func(a *web.API) {
		web.Bind(a, public("POST", "/x"), func(context.Context, costly) (bool, error) { return true, nil })
	})
	send := func(body string) (status, replySize int, allocated uint64) {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		w := e.do(t, "POST", "/x", textBody(body))
		runtime.ReadMemStats(&after)
		return w.Code, w.Body.Len(), after.TotalAlloc - before.TotalAlloc
	}
	status, _, valid := send(`{"text":"` + strings.Repeat("x", 1<<20-20) + `"}`)
	require.Equal(t, http.StatusOK, status)
	var unknown strings.Builder
	for i := range 100_000 {
		fmt.Fprintf(&unknown, `"%d":0,`, i)
	}
	for name, row := range map[string]struct {
		body   string
		status int
	}{
		"empty items":     {`{"items":[` + strings.Repeat("{},", 349_000) + `{}]}`, 422},
		"a long key":      {`{"lists":{"` + strings.Repeat("k", 20_000) + `":[` + strings.Repeat(`"",`, 5000) + `""]}}`, 422},
		"unknown members": {`{` + unknown.String() + `"text":""}`, 422},
		"nameless levels": {`{"tree":` + strings.Repeat(`{"child":`, 400) + `{}` + strings.Repeat("}", 401), 422},
		"too deep":        {`{"tree":` + strings.Repeat(`{"child":`, 4900) + `{}` + strings.Repeat("}", 4901), 413},
	} {
		status, replySize, allocated := send(row.body)
		require.Equal(t, row.status, status, name)
		require.Less(t, replySize, 32<<10, name)
		require.Less(t, allocated, 2*valid, name)
	}
	rows := "[" + strings.Repeat("{},", 349_000) + "{}]"
	for _, body := range []string{`{"sparse":` + rows + `}`, `{"own":{"rows":` + rows + `}}`} {
		status, _, allocated := send(body)
		require.Equal(t, http.StatusRequestEntityTooLarge, status, "its values would take 1.4 GB")
		require.Less(t, allocated, uint64(80<<20))
	}
}
