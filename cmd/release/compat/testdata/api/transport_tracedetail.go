package tracedetail

import "go.opentelemetry.io/otel/attribute"
import "context"
import "go.opentelemetry.io/otel/trace"

func AnyEnabled() bool

func AsCause(ctx context.Context) context.Context

func AsRequest(ctx context.Context) context.Context

type Body struct {
	Type string
	Size int64
	Text string
}

func CallSite() string

type DefaultProvider struct {
	trace.TracerProvider
}

func Disable(p trace.TracerProvider)

func Enable(p trace.TracerProvider, exports bool)

func Enabled(p trace.TracerProvider) bool

func End(span trace.Span, err error)

const Event = "event"

const EventKey attribute.Key = "messaging.message.id"

const Exchange = "exchange"

const ExchangeKey attribute.Key = "holon.exchange"

type HTTPExchange[R any] struct {
	Record   R
	Origin   string
	Query    string
	HasToken bool
	Request  Body
	Response Body
}

func IsCause(ctx context.Context) bool

func IsRequest(ctx context.Context) bool

const KindKey attribute.Key = "holon.detail"

func LocalOnly(p trace.TracerProvider) bool

func PanicSite(text string) string

const SQL = "sql"

const SiteKey attribute.Key = "holon.site"

func Start(ctx context.Context, kind string, name string) trace.Span

const Timer = "timer"

const Transaction = "transaction"

func Wanted(ctx context.Context) bool
