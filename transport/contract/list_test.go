package contract_test

import (
	"errors"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"holon/transport/contract"
	"holon/transport/status"
)

// listOfKeys returns a list whose items are their own keys.
func listOfKeys[K comparable]() contract.List[K, K] {
	return contract.List[K, K]{Name: "keys", Key: func(key K) K { return key }}
}

// pageOf returns a page of one item, from a query that finds the given items.
func pageOf[K comparable](items ...K) (contract.Page[K], error) {
	return listOfKeys[K]().Page(contract.PageRequest{Limit: 1}, func(K, int) ([]K, error) { return items, nil })
}

// keyIn returns the key that a query gets for a cursor.
func keyIn[K comparable](cursor string) (key K, err error) {
	_, err = listOfKeys[K]().Page(contract.PageRequest{Cursor: cursor}, func(after K, _ int) ([]K, error) {
		key = after
		return nil, nil
	})
	return key, err
}

type mixedKey struct {
	At   time.Time
	Name string
	ID   int32
}

func TestPagesAddUpToTheList(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		name := rapid.StringN(1, 200, -1).Filter(func(s string) bool { return !strings.ContainsRune(s, 0) })
		all := slices.Sorted(slices.Values(rapid.SliceOfDistinct(name, rapid.ID).Draw(t, "all")))
		r := contract.PageRequest{Limit: rapid.IntRange(1, 5).Draw(t, "limit")}
		var got []string
		for more := true; more; more = r.Cursor != "" {
			page, err := listOfKeys[string]().Page(r, func(after string, limit int) ([]string, error) {
				rest := slices.DeleteFunc(slices.Clone(all), func(s string) bool { return s <= after })
				return rest[:min(limit, len(rest))], nil
			})
			require.NoError(t, err)
			require.NotNil(t, page.Items)
			require.Len(t, page.Items, min(r.Limit, len(all)-len(got)))
			got = append(got, page.Items...)
			require.Equal(t, len(got) < len(all), page.NextCursor != "")
			r.Cursor = page.NextCursor
		}
		require.Equal(t, all, got)
	})
}

func requireKeyReturns[K comparable](t *testing.T, key K) {
	t.Helper()
	page, err := pageOf(key, *new(K))
	require.NoError(t, err)
	got, err := keyIn[K](page.NextCursor)
	require.NoError(t, err)
	require.Equal(t, key, got)
}

func TestKeysReturnUnchanged(t *testing.T) {
	t.Parallel()
	requireKeyReturns(t, int64(math.MinInt64))
	requireKeyReturns(t, uint64(math.MaxInt64))
	requireKeyReturns(t, 0.1)
	requireKeyReturns(t, [16]byte{0, 255})
	requireKeyReturns(t, strings.Repeat("<", 2704))
	requireKeyReturns(t, mixedKey{At: time.Date(2026, 1, 31, 12, 0, 0, 1, time.UTC), Name: "a|\"\n\x7f", ID: -1})
}

func requireKeysRefused[K comparable](t *testing.T, keys ...string) {
	t.Helper()
	for _, key := range keys {
		_, err := keyIn[K](contract.EncodeCursor("keys", key))
		require.ErrorIs(t, err, &status.Error{Code: status.Invalid, Reason: "invalid_cursor"}, key)
	}
}

func TestForgedKeysAreInvalid(t *testing.T) {
	t.Parallel()
	requireKeysRefused[int32](t, ``, `x`, `"1"`, `1.5`, `null`, `2147483648`, ` 1`, `1 2`)
	requireKeysRefused[uint64](t, `-1`, `9223372036854775808`)
	requireKeysRefused[string](t, `1`, `"\u0000"`, "\"\x00\"", "\"\xff\"", `"\ud800"`, `"`+strings.Repeat("x", 4096)+`"`)
	requireKeysRefused[time.Time](t, `"soon"`, `"9999-12-31T23:00:00-05:00"`, `"0000-01-01T00:00:00+01:00"`)
	requireKeysRefused[mixedKey](t, `{}`, `[]`, `{"At":"2026-01-31T12:00:00Z","Name":"\u0000","ID":1}`)

	_, err := keyIn[int](contract.EncodeCursor("another", "1"))
	require.Contains(t, status.From(err).Fields(), "cursor")
}

// TestMistakesOfTheAuthorAreInternal checks that a list fails with advice if it cannot return all its items.
func TestMistakesOfTheAuthorAreInternal(t *testing.T) {
	t.Parallel()
	requireMistake := func(advice string) func(any, error) {
		return func(_ any, err error) {
			require.ErrorContains(t, err, advice)
			require.Equal(t, status.Internal, status.CodeOf(err))
		}
	}
	requireMistake("add a unique column")(pageOf(7, 7))
	requireMistake("sort by a shorter column")(pageOf(strings.Repeat("x", 4096), "y"))
	requireMistake("correct the row")(pageOf("\xff", "y"))
	requireMistake("*int cannot be a key")(pageOf[*int]())
	requireMistake("would lose the field id")(pageOf[struct{ id int }]())
}

func TestKeyMayEmbedAStruct(t *testing.T) {
	t.Parallel()
	type flat struct{ ID string }
	type Base struct{ ID string }
	page, err := pageOf(flat{"a"}, flat{"b"})
	require.NoError(t, err)
	key, err := keyIn[struct{ Base }](page.NextCursor)
	require.NoError(t, err)
	require.Equal(t, "a", key.ID)

	_, err = pageOf[struct{ *Base }]()
	require.ErrorContains(t, err, "would lose the field ID")
	_, err = pageOf[struct{ time.Time }]()
	require.ErrorContains(t, err, "would lose the field Time")
}

func TestErrorOfTheQueryIsReturned(t *testing.T) {
	t.Parallel()
	failed := errors.New("no such table")
	_, err := listOfKeys[int]().Page(contract.PageRequest{}, func(int, int) ([]int, error) { return nil, failed })
	require.Same(t, failed, err)
}

// FuzzListCursor checks that a cursor is either Invalid, or the one cursor of a key that a database accepts.
func FuzzListCursor(f *testing.F) {
	f.Add(`{"At":"2026-01-31T12:00:00+01:00","Name":"a","ID":1}`)
	f.Add(`{"Name":"\u0000"}`)
	f.Fuzz(func(t *testing.T, text string) {
		cursor := contract.EncodeCursor("keys", text)
		key, err := keyIn[mixedKey](cursor)
		if err != nil {
			require.Equal(t, status.Invalid, status.CodeOf(err))
			return
		}
		require.NotContains(t, key.Name, "\x00")
		page, err := pageOf(key, mixedKey{ID: key.ID + 1})
		require.NoError(t, err)
		require.Equal(t, cursor, page.NextCursor)
	})
}
