import Commands
import Telemetry

extension AccessLog.Reason {
    package init(_ denial: Denial) {
        self =
            denial.reason == .command ? .command : denial.reason == .channel ? .channel : .key
    }
}
