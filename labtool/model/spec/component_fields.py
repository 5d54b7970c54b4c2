"""The fields of KubeletConfiguration and KubeProxyConfiguration that lab.yaml can set, by type.

The components ignore unknown fields, and lab.yaml reads numbers as text, so labtool needs both the
names and the types. Source: k8s.io/kubelet, config/v1beta1/types.go, and k8s.io/kube-proxy,
config/v1alpha1/types.go.
"""

from __future__ import annotations


def _by_name(**names: str) -> dict[str, str]:
    return {name: kind for kind, text in names.items() for name in text.split()}


KUBELET = _by_name(
    boolean="""
        authentication.anonymous.enabled authentication.webhook.enabled cgroupsPerQOS cpuCFSQuota
        enableContentionProfiling enableControllerAttachDetach enableDebugFlagsHandler
        enableDebuggingHandlers enableProfilingHandler enableSystemLogHandler enableSystemLogQuery
        failCgroupV1 failSwapOn kernelMemcgNotification localStorageCapacityIsolation
        makeIPTablesUtilChains mergeDefaultEvictionSettings protectKernelDefaults rotateCertificates
        seccompDefault serializeImagePulls singleProcessOOMKill
    """,
    duration="""
        authentication.webhook.cacheTTL authorization.webhook.cacheAuthorizedTTL
        authorization.webhook.cacheUnauthorizedTTL containerLogMonitorInterval cpuCFSQuotaPeriod
        cpuManagerReconcilePeriod crashLoopBackOff.maxContainerRestartPeriod
        evictionPressureTransitionPeriod fileCheckFrequency httpCheckFrequency imageMaximumGCAge
        imageMinimumGCAge logging.flushFrequency nodeStatusReportFrequency nodeStatusUpdateFrequency
        runtimeRequestTimeout shutdownGracePeriod shutdownGracePeriodCriticalPods
        streamingConnectionIdleTimeout syncFrequency volumeStatsAggPeriod
    """,
    integer="""
        containerLogMaxFiles containerLogMaxWorkers eventBurst eventRecordQPS
        evictionMaxPodGracePeriod healthzPort imageGCHighThresholdPercent imageGCLowThresholdPercent
        iptablesDropBit iptablesMasqueradeBit kubeAPIBurst kubeAPIQPS logging.verbosity maxOpenFiles
        maxParallelImagePulls maxPods nodeLeaseDurationSeconds nodeStatusMaxImages oomScoreAdj
        podPidsLimit podsPerCore port readOnlyPort registryBurst registryPullQPS
        tracing.samplingRatePerMillion userNamespaces.idsPerPod
    """,
    list="""
        allowedUnsafeSysctls clusterDNS enforceNodeAllocatable preloadedImagesVerificationAllowlist
        tlsCipherSuites
    """,
    map="""
        cpuManagerPolicyOptions defaultPodSysctls evictionHard evictionMinimumReclaim evictionSoft
        evictionSoftGracePeriod kubeReserved qosReserved systemReserved topologyManagerPolicyOptions
    """,
    number="memoryThrottlingFactor",
    objects="reservedMemory shutdownGracePeriodByPodPriority",
    string="""
        address authorization.mode clientCertificateKeyAlgorithm clusterDomain
        configMapAndSecretChangeDetectionStrategy containerLogMaxSize contentType cpuManagerPolicy
        hairpinMode healthzBindAddress imagePullCredentialsVerificationPolicy imageServiceEndpoint
        kubeReservedCgroup kubeletCgroups logging.format memoryManagerPolicy memoryReservationPolicy
        memorySwap.swapBehavior podCIDR podLogsDir reservedSystemCPUs resolvConf
        serverCertificateKeyAlgorithm showHiddenMetricsForVersion staticPodURL systemCgroups
        systemReservedCgroup tlsMinVersion topologyManagerPolicy topologyManagerScope
        tracing.endpoint volumePluginDir
    """,
)

KUBE_PROXY = _by_name(
    boolean="""
        bindAddressHardFail conntrack.tcpBeLiberal enableProfiling iptables.localhostNodePorts
        iptables.masqueradeAll ipvs.strictARP nftables.masqueradeAll
    """,
    duration="""
        configSyncPeriod conntrack.tcpCloseWaitTimeout conntrack.tcpEstablishedTimeout
        conntrack.udpStreamTimeout conntrack.udpTimeout iptables.minSyncPeriod iptables.syncPeriod
        ipvs.minSyncPeriod ipvs.syncPeriod ipvs.tcpFinTimeout ipvs.tcpTimeout ipvs.udpTimeout
        logging.flushFrequency nftables.minSyncPeriod nftables.syncPeriod
    """,
    integer="""
        clientConnection.burst conntrack.maxPerCore conntrack.min iptables.masqueradeBit
        logging.verbosity nftables.masqueradeBit oomScoreAdj
    """,
    list="ipvs.excludeCIDRs nodePortAddresses",
    number="clientConnection.qps",
    string="""
        bindAddress clientConnection.acceptContentTypes clientConnection.contentType
        detectLocal.bridgeInterface detectLocal.interfaceNamePrefix detectLocalMode
        healthzBindAddress ipvs.scheduler logging.format metricsBindAddress portRange
        showHiddenMetricsForVersion
    """,
)
