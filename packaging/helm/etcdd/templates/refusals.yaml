{{- /* Renders nothing. It fails with all reasons at once; the schema refuses unknown keys. */}}
{{- $reasons := print (include "etcdd.unsupported" .) (include "etcdd.contradictions" .) }}
{{- with print $reasons (include "etcdd.unsafeUpgrades" .) }}
{{- fail (print "these settings are refused:" .) }}
{{- end }}
