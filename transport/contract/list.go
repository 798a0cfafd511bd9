package contract

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"reflect"
	"strings"
	"time"
	"unicode/utf8"

	"holon/transport/runtime/encoding/fields"
)

// maxListCursorBytes is the length of the longest cursor of a List. It leaves room for any key that fits into an index of PostgreSQL.
// The tag of PageRequest.Cursor repeats it.
const maxListCursorBytes = 4096

// List declares a list of items of type T that clients read in pages. The list is sorted by a key of type K, and each page continues
// after the last key of the page before. So a late page is as fast as the first, and a new item does not shift the others.
//
// K is an integer, a float, a bool, a string, a time.Time, an array of bytes such as a UUID, or a struct with exported fields of those
// types. Give it the range of its column, such as int32 for an integer column. Clients can read the key in a cursor, and can change it.
type List[T any, K comparable] struct {
	// Name makes other lists reject the cursors of this one. Give each sort order its own name.
	Name string
	// Start is a key that comes before all items. The zero value suits an ascending list of IDs. A descending list needs a large value,
	// such as math.MaxInt64 or a time in the year 9999.
	Start K
	// Key returns the key of an item. No two items may have the same key, so combine a time or a name with an ID.
	Key func(T) K
}

// Page returns the page that r selects. It calls read once, which must return the first limit items that follow the key after, in the
// list's order, or all of them if there are fewer. That limit is one more than the size of the page.
//
// For a bad limit or cursor, the error is Invalid, and read is not called. An error of read is returned unchanged.
func (l List[T, K]) Page(r PageRequest, read func(after K, limit int) ([]T, error)) (Page[T], error) {
	if err := checkKey(reflect.ValueOf(&l.Start).Elem()); err != nil {
		return Page[T]{}, fmt.Errorf("the key of list %s: %w", l.Name, err)
	}
	limit, err := PageLimit(r.Limit)
	if err != nil {
		return Page[T]{}, err
	}
	after, err := l.decodeCursor(r.Cursor)
	if err != nil {
		return Page[T]{}, err
	}
	items, err := read(after, limit+1)
	if err != nil {
		return Page[T]{}, err
	}
	if len(items) == 0 {
		return Page[T]{Items: []T{}}, nil
	}
	if len(items) <= limit {
		return Page[T]{Items: items}, nil
	}
	next, err := l.cursorBetween(items[limit-1], items[limit])
	if err != nil {
		return Page[T]{}, fmt.Errorf("make the next cursor of list %s: %w", l.Name, err)
	}
	return Page[T]{Items: items[:limit], NextCursor: next}, nil
}

// cursorBetween returns the cursor of the page that follows the item last, and begins with the item next.
func (l List[T, K]) cursorBetween(last, next T) (string, error) {
	cursor, err := l.encodeCursor(l.Key(last))
	if err != nil {
		return "", err
	}
	// Compare cursors, because == can tell equal times apart. If next has no cursor, its key differs from the valid key of last.
	if other, _ := l.encodeCursor(l.Key(next)); other == cursor {
		return "", errors.New("two items have the same key, so the next page would skip one: add a unique column, such as the ID, to the key")
	}
	return cursor, nil
}

func (l List[T, K]) encodeCursor(key K) (string, error) {
	if err := checkKey(reflect.ValueOf(&key).Elem()); err != nil {
		return "", err
	}
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(key); err != nil {
		return "", err
	}
	cursor := EncodeCursor(l.Name, strings.TrimSuffix(text.String(), "\n"))
	if len(cursor) > maxListCursorBytes {
		return "", fmt.Errorf("a key of %d bytes is too long: sort by a shorter column", text.Len())
	}
	return cursor, nil
}

// decodeCursor returns the key in a cursor, or Start for an empty cursor. It accepts only what encodeCursor can return.
func (l List[T, K]) decodeCursor(cursor string) (key K, err error) {
	if cursor == "" {
		return l.Start, nil
	}
	text, ok := cursorKey(l.Name, cursor, maxListCursorBytes)
	if !ok || json.Unmarshal([]byte(text), &key) != nil {
		return key, errInvalidCursor
	}
	if again, err := l.encodeCursor(key); err != nil || again != cursor {
		return key, errInvalidCursor
	}
	return key, nil
}

// checkKey returns an error unless a cursor can hold the key unchanged, and both SQLite and PostgreSQL accept it as a parameter.
func checkKey(key reflect.Value) error {
	switch t := key.Type(); {
	case t == reflect.TypeFor[time.Time]():
		if year := key.Interface().(time.Time).UTC().Year(); year < 0 || year > 9999 {
			return fmt.Errorf("the year %d is not between 0 and 9999", year)
		}
	case t.Kind() == reflect.String:
		if !utf8.ValidString(key.String()) || strings.ContainsRune(key.String(), 0) {
			return errors.New("a text has a NUL character or is not UTF-8: correct the row, because PostgreSQL cannot store it either")
		}
	case key.CanUint():
		if key.Uint() > math.MaxInt64 {
			return fmt.Errorf("%d is larger than any integer of a database: use at most math.MaxInt64", key.Uint())
		}
	case t.Kind() == reflect.Struct:
		return checkKeyFields(key)
	case key.CanInt(), key.CanFloat(), t.Kind() == reflect.Bool, t.Kind() == reflect.Array && t.Elem().Kind() == reflect.Uint8:
	default:
		return fmt.Errorf("%s cannot be a key: use a number, a string, a time, a UUID, or a struct of those", t)
	}
	return nil
}

func checkKeyFields(key reflect.Value) error {
	for f := range fields.JSON.Ungrouped(key.Type()) {
		if !f.IsEncoded() || f.Anonymous || f.IsBehindPointer {
			return fmt.Errorf("a cursor would lose the field %s of %s: use only exported fields with different names, and embed no pointer or time",
				f.Name, key.Type())
		}
		if err := checkKey(key.FieldByIndex(f.Index)); err != nil {
			return err
		}
	}
	return nil
}
