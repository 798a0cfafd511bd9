package kafka

import "holon/modules/broker"

func Kind() broker.Kind
