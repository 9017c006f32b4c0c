# Three nodes that find each other through the name of a headless service. You need not build an image:
#
#   kubectl create secret generic pulsing --from-literal=passphrase="$(openssl rand -hex 32)" \
#     --from-literal=metrics-token="$(openssl rand -hex 16)"
#   kubectl apply -f pulsing.yaml
#   kubectl scale deployment pulsing --replicas=5
#   kubectl rollout restart deployment pulsing
#
# Your own program only has to call `await pul.init({ production: true })`. The environment variables
# set the other options.
apiVersion: v1
kind: Service
metadata:
  name: pulsing
  labels: { app: pulsing }
spec:
  clusterIP: None # the name stands for the addresses of all pods
  publishNotReadyAddresses: true # pods must find each other before they are ready
  selector: { app: pulsing }
  ports:
    - name: pulsing
      port: 7700
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: pulsing-program
  labels: { app: pulsing }
data:
  main.ts: |
    import * as pul from "jsr:@pulsing/core@0.8";
    import { gateway } from "jsr:@pulsing/core@0.8/gateway";

    const Greeter = pul.remote(
      class Greeter {
        greet(name: string) {
          return `hello ${name}`;
        }
        async *count(seconds: number) {
          for (let second = 1; second <= Math.min(seconds, 20); second++) {
            yield await new Promise((resolve) => setTimeout(resolve, 1_000, second));
          }
        }
      },
    );

    const system = await pul.init({
      // If everything starts at the same time, the name of the service is known only after seconds.
      joinTimeoutMs: 60_000,
      // Unsafe defaults are errors, and a pod that is told to end finishes its calls and streams first.
      production: true,
      limits: { shutdownTimeoutMs: 25_000 },
      http: gateway({ actors: { greeter: ["greet", "count"] } }).fetch,
    });
    await Greeter.spawn({ name: "greeter" });
    console.log(`node ${system.nodeId} at ${system.addr}, one of ${system.members().length}`);
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: pulsing
  labels: { app: pulsing }
spec:
  replicas: 3
  minReadySeconds: 5 # lets queue buckets move before the next pod is replaced
  strategy:
    rollingUpdate: { maxSurge: 1, maxUnavailable: 0 }
  selector:
    matchLabels: { app: pulsing }
  template:
    metadata:
      labels: { app: pulsing }
    spec:
      terminationGracePeriodSeconds: 35 # more than preStop and shutdownTimeoutMs together
      automountServiceAccountToken: false
      containers:
        - name: pulsing
          image: denoland/deno:2.9.6
          args: [run, --allow-net, --allow-env, --allow-sys, /program/main.ts]
          env:
            - name: POD_IP
              valueFrom:
                fieldRef: { fieldPath: status.podIP }
            - name: PULSING_ADDR
              value: 0.0.0.0:7700
            - name: PULSING_ADVERTISE
              value: $(POD_IP):7700
            - name: PULSING_SEEDS
              value: pulsing:7700
            - name: PULSING_PASSPHRASE
              valueFrom:
                secretKeyRef: { name: pulsing, key: passphrase }
            - name: PULSING_METRICS_TOKEN
              valueFrom:
                secretKeyRef: { name: pulsing, key: metrics-token, optional: true }
            - name: PULSING_LOG
              value: info
            - name: PULSING_LOG_FORMAT
              value: json
          ports:
            - name: pulsing
              containerPort: 7700
          lifecycle:
            preStop: # requests still arrive until every proxy has dropped the pod
              sleep: { seconds: 5 }
          readinessProbe:
            httpGet: { path: /ready, port: pulsing }
            periodSeconds: 5
            timeoutSeconds: 3
          livenessProbe:
            httpGet: { path: /health, port: pulsing }
            initialDelaySeconds: 30
            periodSeconds: 10
            timeoutSeconds: 5
          resources:
            requests: { cpu: 100m, memory: 128Mi }
            limits: { memory: 512Mi }
          volumeMounts:
            - name: program
              mountPath: /program
      volumes:
        - name: program
          configMap: { name: pulsing-program }
---
# For HTTP clients. Unlike the headless service it leads only to pods that are ready.
apiVersion: v1
kind: Service
metadata:
  name: pulsing-http
spec:
  selector: { app: pulsing }
  ports:
    - { port: 80, targetPort: pulsing }
---
# Machines that are drained give up one pod at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: pulsing
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: pulsing }
