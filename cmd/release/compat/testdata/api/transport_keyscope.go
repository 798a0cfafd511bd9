package keyscope

import "context"
import "sync"

func Decode(encoded string) *Scope

type Facts struct {
	EventTime    int64
	Fingerprint  uint64
	HTTP         uint64
	Call         uint64
	FirstOfRoute uint64
}

func Hash[T string | []byte](data T) uint64

func InJob(ctx context.Context) bool

func Of(ctx context.Context) *Scope

type Scope struct {
	Facts
	Key        string
	IsRoute    bool
	IsRepeated bool
	Used       sync.Map
}

func (*Scope) Encode() string
func (*Scope) ForCall(method string, key string, requestHash uint64) *Scope
func (*Scope) HasKey(key string) bool
func (*Scope) IsFromHTTP(fingerprint []byte) bool
