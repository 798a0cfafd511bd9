package capacity

import "github.com/prometheus/client_golang/prometheus"

type Collector func() []Use

func (Collector) Collect(ch chan<- prometheus.Metric)
func (Collector) Describe(chan<- *prometheus.Desc)

func Of(resource string, name string, state func() (used int, limit int)) prometheus.Collector

type Use struct {
	Resource string
	Name     string
	Used     int
	Limit    int
}
