package tracing

import (
	"strings"

	"go.opentelemetry.io/otel/attribute"
)

// validUTF8 replaces invalid bytes with U+FFFD. Lock names and errors may contain any bytes, but OTLP requires UTF-8,
// and some exporters drop a whole batch for one invalid string.
func validUTF8(s string) string { return strings.ToValidUTF8(s, "\uFFFD") }

// sanitize applies validUTF8 to the keys and values of attrs, in place, and returns attrs.
func sanitize(attrs ...attribute.KeyValue) []attribute.KeyValue {
	for i := range attrs {
		a := &attrs[i]
		a.Key = attribute.Key(validUTF8(string(a.Key)))
		if a.Value.Type() == attribute.STRING {
			a.Value = attribute.StringValue(validUTF8(a.Value.AsString()))
		}
		if a.Value.Type() == attribute.STRINGSLICE {
			values := a.Value.AsStringSlice()
			for j, v := range values {
				values[j] = validUTF8(v)
			}
			a.Value = attribute.StringSliceValue(values)
		}
	}
	return attrs
}
