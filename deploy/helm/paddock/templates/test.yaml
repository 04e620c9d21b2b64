{{- if .Values.control.enabled }}
apiVersion: v1
kind: Pod
metadata:
  {{- include "paddock.metadata" (list . "test") | nindent 2 }}
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation
spec:
  {{- include "paddock.pod" (list . .Values.control) | nindent 2 }}
  restartPolicy: Never
  securityContext: {{ toJson .Values.control.podSecurityContext }}
  containers:
    - name: test
      {{- include "paddock.image" (list . .Values.image) | nindent 6 }}
      command:
        - sh
        - -ec
        - |
          paddock host list
          case `paddock host list -o json` in
          *'"health": "healthy"'*) ;;
          *) echo "no host is healthy: label a node paddock.dev/compute=true, and read its cubelet's log" >&2; exit 1 ;;
          esac
          paddock tpl compat >/dev/null
          echo "the master reaches the template center"
          {{- if .Values.cloud.enabled }}
          paddock workspace project list >/dev/null
          echo "the Workspace API accepts the key"
          {{- end }}
          [ -n "$IMAGE" ] || exit 0
          alias=helm-test-`date +%s` id=
          trap '[ -z "$id" ] || paddock sandbox delete "$id"; paddock tpl delete "$alias"' EXIT
          paddock tpl create-from-image --image "$IMAGE" --alias "$alias" --cmd sleep --arg 3600
          id=`paddock sandbox create "$alias"`
          paddock sandbox exec "$id" -- sh -c 'echo a sandbox runs commands'
      env:
        - {name: PADDOCK_ADDRESS, value: {{ include "paddock.url" (list . "master") | quote }}}
        - {name: PADDOCK_CLOUD_ADDRESS, value: {{ include "paddock.url" (list . "cloud") | quote }}}
        {{- include "paddock.plainEnv" . | nindent 8 }}
        - {name: IMAGE, value: {{ quote .Values.tests.image }}}
        {{- include "paddock.authEnv" (list . "api-key") | nindent 8 }}
        {{- if .Values.tls.enabled }}
        - {name: PADDOCK_CA_FILE, value: /etc/paddock/ca/tls.crt}
        {{- end }}
      resources: {{ toJson .Values.control.resources }}
      {{- include "paddock.unprivileged" . | nindent 6 }}
  {{- if .Values.tls.enabled }}
      volumeMounts: [{name: ca, mountPath: /etc/paddock}]
  volumes:
    - name: ca
      projected:
        sources:
          {{- include "paddock.secretFiles" (list (include "paddock.caSecret" .) "ca" "tls.crt") | nindent 10 }}
  {{- end }}
{{- end }}
