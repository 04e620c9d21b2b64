{{- /* Both servers are started without their images' entrypoints, so that any image with bash and the server works. */ -}}
{{- $placement := pick .Values.control "nodeSelector" "tolerations" "affinity" "priorityClassName" }}
{{- with .Values.mysql }}
{{- if .bundled.enabled }}
{{- $id := list $ "mysql" }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "paddock.metadata" $id | nindent 2 }}
spec:
  serviceName: {{ include "paddock.fullname" $ }}-mysql
  selector:
    matchLabels:
      {{- include "paddock.selector" $id | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "paddock.selector" $id | nindent 8 }}
      annotations:
        paddock.dev/checksum: {{ list (include "paddock.authWithoutTokens" $ | fromJson) .password | toJson | sha256sum | quote }}
    spec:
      {{- include "paddock.pod" (list $ $placement) | nindent 6 }}
      securityContext: {{ toJson $.Values.control.podSecurityContext }}
      terminationGracePeriodSeconds: 120
      containers:
        - name: mysql
          {{- include "paddock.image" (list $ .bundled.image) | nindent 10 }}
          command:
            - bash
            - -euc
            - |
              if [ ! -d /data/mysql ]; then
                rm -rf /data/new
                mariadb-install-db --no-defaults --datadir=/data/new --skip-test-db --skip-name-resolve --auth-root-socket-user=root
                mv /data/new /data/mysql
              fi
              umask 077
              hex=`printf %s "$PASSWORD" | od -An -v -tx1 | tr -d ' \n'`
              cat >/tmp/init.sql <<SQL
              CREATE DATABASE IF NOT EXISTS \`{{ .database }}\`;
              EXECUTE IMMEDIATE CONCAT('CREATE OR REPLACE USER \`{{ .user }}\` IDENTIFIED BY PASSWORD ', QUOTE(PASSWORD(X'$hex')));
              GRANT ALL ON \`{{ .database }}\`.* TO \`{{ .user }}\`;
              SQL
              exec mariadbd --no-defaults --datadir=/data/mysql --socket=/tmp/mysql.sock --port={{ int .port }} --init-file=/tmp/init.sql \
                --character-set-server=utf8mb4 --skip-name-resolve --max-connections=1000 --log-warnings=1
          env:
            {{- include "paddock.secretEnv" (list $ "PASSWORD" "mysql-password" .existingSecret .passwordKey) | nindent 12 }}
          ports: [{name: mysql, containerPort: {{ int .port }}}]
          readinessProbe: {tcpSocket: {port: mysql}, periodSeconds: 2}
          resources: {{ toJson .bundled.resources }}
          {{- include "paddock.unprivileged" . | nindent 10 }}
          volumeMounts: [{name: data, mountPath: /data}, {name: tmp, mountPath: /tmp}]
      volumes: [{name: tmp, emptyDir: {}}]
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        {{- include "paddock.claimSpec" .bundled | nindent 8 }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "paddock.metadata" $id | nindent 2 }}
spec:
  selector:
    {{- include "paddock.selector" $id | nindent 4 }}
  ports: [{name: mysql, port: {{ int .port }}}]
{{- end }}
{{- end }}
{{- with .Values.redis }}
{{- if .bundled.enabled }}
{{- $id := list $ "redis" }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "paddock.metadata" $id | nindent 2 }}
spec:
  strategy: {type: Recreate}
  selector:
    matchLabels:
      {{- include "paddock.selector" $id | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "paddock.selector" $id | nindent 8 }}
      annotations:
        paddock.dev/checksum: {{ list (include "paddock.authWithoutTokens" $ | fromJson) .password | toJson | sha256sum | quote }}
    spec:
      {{- include "paddock.pod" (list $ $placement) | nindent 6 }}
      securityContext: {{ toJson $.Values.control.podSecurityContext }}
      containers:
        - name: redis
          {{- include "paddock.image" (list $ .bundled.image) | nindent 10 }}
          command:
            - bash
            - -euc
            - |
              umask 077
              escaped=`printf %s "$PASSWORD" | od -An -v -tx1 | tr -d '\n'`
              printf 'requirepass "%s"\nsave ""\ndir /tmp\n' "${escaped// /\\x}" >/tmp/redis.conf
              exec redis-server /tmp/redis.conf
          env:
            {{- include "paddock.secretEnv" (list $ "PASSWORD" "redis-password" .existingSecret .passwordKey) | nindent 12 }}
          ports: [{name: redis, containerPort: 6379}]
          readinessProbe: {tcpSocket: {port: redis}, periodSeconds: 2}
          resources: {{ toJson .bundled.resources }}
          {{- include "paddock.unprivileged" . | nindent 10 }}
          volumeMounts: [{name: tmp, mountPath: /tmp}]
      volumes: [{name: tmp, emptyDir: {}}]
---
apiVersion: v1
kind: Service
metadata:
  {{- include "paddock.metadata" $id | nindent 2 }}
spec:
  selector:
    {{- include "paddock.selector" $id | nindent 4 }}
  ports: [{name: redis, port: 6379}]
{{- end }}
{{- end }}
