package credentials

import (
	"github.com/prometheus/client_golang/prometheus"

	"holon/transport/trust"
)

// certificateMetrics are the times of the certificate that the node would show to another node now.
type certificateMetrics struct{ source trust.Source }

var (
	certificateStart = prometheus.NewDesc("holon_node_certificate_start_timestamp_seconds", "When the node's certificate became valid.", nil, nil)
	certificateEnd   = prometheus.NewDesc("holon_node_certificate_end_timestamp_seconds",
		"When the node's certificate expires; 0 while the node cannot get one.", nil, nil)
)

// Describe is for the registry.
func (certificateMetrics) Describe(to chan<- *prometheus.Desc) {
	to <- certificateStart
	to <- certificateEnd
}

// Collect asks the source, which renews or reloads the certificate if that is due.
func (c certificateMetrics) Collect(to chan<- prometheus.Metric) {
	var start, end int64
	if b, err := c.source.Bundle(); err == nil {
		start, end = b.From.Unix(), b.Until.Unix()
	}
	to <- prometheus.MustNewConstMetric(certificateStart, prometheus.GaugeValue, float64(start))
	to <- prometheus.MustNewConstMetric(certificateEnd, prometheus.GaugeValue, float64(end))
}
