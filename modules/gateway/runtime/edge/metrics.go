package edge

import (
	"github.com/prometheus/client_golang/prometheus"
	"holon/modules/gateway/internal/acme"

	"holon/modules/gateway/internal/proxy"
	"holon/modules/gateway/runtime/gatewaystatus"
)

// metricsCollector exports the state of the proxied services and the expiry of the certificates to Prometheus.
type metricsCollector struct {
	router       *proxy.Router
	certificates *acme.Manager
}

var (
	retriedDesc = prometheus.NewDesc("holon_gateway_retried_total",
		"Requests that were made again on another instance, by route.", []string{"route"}, nil)
	ejectedDesc = prometheus.NewDesc("holon_gateway_ejected_total",
		"How often an instance was left alone after failures, by route.", []string{"route"}, nil)
	instancesDesc = prometheus.NewDesc("holon_gateway_instances",
		"Instances behind a route, by the state of their breaker.", []string{"route", "breaker"}, nil)
	certificateEndDesc = prometheus.NewDesc("holon_gateway_certificate_end_timestamp_seconds",
		"When the certificate of a host of the public port ends; 0 for a host that has none yet.", []string{"host"}, nil)
)

// Describe sends the descriptors of the metrics about proxied services and certificates to Prometheus.
func (c metricsCollector) Describe(to chan<- *prometheus.Desc) {
	to <- retriedDesc
	to <- ejectedDesc
	to <- instancesDesc
	to <- certificateEndDesc
}

// Collect sends the current state of the proxied services, and the expiry of the certificates, to Prometheus.
func (c metricsCollector) Collect(to chan<- prometheus.Metric) {
	for _, s := range c.router.Services() {
		to <- prometheus.MustNewConstMetric(retriedDesc, prometheus.CounterValue, float64(s.Retried), s.Route)
		to <- prometheus.MustNewConstMetric(ejectedDesc, prometheus.CounterValue, float64(s.Ejected), s.Route)
		by := make(map[gatewaystatus.Breaker]int)
		for _, i := range s.Instances {
			by[i.Breaker]++
		}
		for _, b := range []gatewaystatus.Breaker{gatewaystatus.Closed, gatewaystatus.Open, gatewaystatus.HalfOpen} {
			to <- prometheus.MustNewConstMetric(instancesDesc, prometheus.GaugeValue, float64(by[b]), s.Route, string(b))
		}
	}
	ends := make(map[string]float64)
	for _, c := range c.certificates.CertificateStates() {
		for _, host := range c.Hosts {
			ends[host] = 0
			if !c.Until.IsZero() {
				ends[host] = float64(c.Until.Unix())
			}
		}
	}
	for host, end := range ends {
		to <- prometheus.MustNewConstMetric(certificateEndDesc, prometheus.GaugeValue, end, host)
	}
}
