package shape

import "holon/transport/contract"
import "reflect"

const AcceptedPrefix = "!"

const Ambiguous ConversionState = "ambiguous"

const CBOR Encoding = 1

type Call struct {
	Request Fields
	Reply   Fields
}

func CallsOf(c contract.Contract) map[string]Call

func Compare(writer Fields, reader Fields) (d Diff)

type ConversionState string

type Conversions struct {
	States map[string]ConversionState
}

func (*Conversions) EarlierTypes() (types []reflect.Type)

type Diff struct {
	Unread  []string
	Retyped []string
	Absent  []string
	Omitted []string
}

func (Diff) IsAddition() bool
func (Diff) Lost(removed []string) []string

func Digest(v any) string

type Encoding int

func (Encoding) ConversionsOf(t reflect.Type) *Conversions
func (Encoding) Converts(t reflect.Type, writer Fields) bool
func (Encoding) FieldsOf(t reflect.Type) Fields
func (Encoding) MayLack(t reflect.Type, removed []string) bool
func (Encoding) NeedsRead(t reflect.Type, removed []string) bool
func (Encoding) Read(data []byte, to any, from Origin, unmarshal func(data []byte, to any) error) error

type Fields map[string]string

func (Fields) Optional() (paths []string)
func (Fields) ReadsAll(writer Fields) bool

type History struct {
	Removed   map[string][]string
	Contracts map[string]map[string]int64
}

const JSON Encoding = 0

func Losses(c contract.Contract) error

type MismatchError struct {
	Type   reflect.Type
	Fields []string
}

func (*MismatchError) Error() string

const Misplaced ConversionState = "misplaced"

func Names(paths []string) (names []string)

type Origin struct {
	Removed   []string
	IsForeign bool
}

const Usable ConversionState = "usable"
