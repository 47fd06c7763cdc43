{{- /* Renders a command's options as environment variables. For example, `lostAfter: 60` becomes MCS_LOST_AFTER=60. */}}
{{- define "mcs.options" }}
{{- range $name, $value := . }}
- name: MCS_{{ snakecase $name | upper }}
  {{- if kindIs "slice" $value }}
  value: {{ join " " $value | quote }}
  {{- else if kindIs "string" $value }}
  value: {{ quote $value }}
  {{- else }}
  {{- /* Without toJson, quote would render a million as 1e+06. */}}
  value: {{ toJson $value | quote }}
  {{- end }}
{{- end }}
{{- end }}
