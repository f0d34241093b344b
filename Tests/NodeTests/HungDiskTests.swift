import Expectations
import Node
import Primitives
import Testing

@Suite("Hung disks") struct HungDiskTests {
    @Test("cost a node its leaderships within an election timeout, and no write its fate")
    func handover() throws {
        let rig = try ClusterRig()
        rig.lead(0)
        let client = rig.connect(0)
        expect(rig.run([["SET", "{b}", "0"]], on: client), equals: "+OK\r\n")
        rig.setDisk(of: 0, isHung: true)
        // The others make the majority, also while the WAL is busy.
        expect(rig.run([["SET", "{b}", "1"]], on: client), equals: "+OK\r\n")
        expect(rig.run([["SET", "{b}", "2"]], on: client), equals: "+OK\r\n")
        // This one exceeds the limit of unwritten bytes, so the next one waits.
        let large = String(repeating: "x", count: 200 << 10)
        expect(rig.run([["SET", "{b}large", large]], on: client), equals: "+OK\r\n")
        expect(rig.run([["SET", "{b}", "9"]], on: client), equals: "")
        rig.advance(milliseconds: 250)
        expect(rig.leader(of: 1), equals: 0, "an election timeout has not passed")
        rig.advance(milliseconds: 100)
        let next = try require(rig.leader(of: 1))
        expect(next, differsFrom: 0)
        expect(rig.take(client).hasPrefix("-MOVED "), "it was not done")
        expect(rig.run([["GET", "{b}"]], on: rig.connect(next)), equals: "$1\r\n2\r\n")
        expect(rig.log(0).contains { $0.contains("the disk is stalled: to write ") })
        expect(rig.run([["INFO"]], on: client).contains("martlet_disk:hung\r\n"))

        rig.advance(milliseconds: 3000)
        rig.setDisk(of: 0)
        rig.advance(milliseconds: 200)
        expect(rig.run([["INFO"]], on: client).contains("martlet_disk:ok\r\n"))
        expect(rig.run([["SET", "{b}", "3"]], on: rig.connect(next)), equals: "+OK\r\n")
        rig.advance(milliseconds: 200)
        expect(rig.stateHash(0), equals: rig.stateHash(next))
    }

    @Test("are told from busy ones, which have been slow before") func busy() throws {
        let rig = try LoopRig()
        rig.found()
        let client = rig.connect()
        for _ in 0..<64 {
            rig.isDiskSlow = true
            expect(rig.run([["SET", "{b}", "1"]], on: client), equals: "")
            rig.advance(milliseconds: 20)
            rig.isDiskSlow = false
            rig.finishDisk()
            expect(rig.takeReceived(client.id), equals: "+OK\r\n")
        }
        rig.isDiskSlow = true
        expect(rig.run([["SET", "{b}", "2"]], on: client), equals: "")
        rig.advance(milliseconds: 500)
        expect(rig.counters().hungDisks, equals: 0)
        rig.advance(milliseconds: 200)
        expect(rig.counters().hungDisks, equals: 1)
    }

    @Test("keep a node from campaigning") func campaign() throws {
        let rig = try ClusterRig()
        rig.lead(0)
        rig.setDisk(of: 2, isHung: true)
        // Makes the disk of node 2 busy, and tells that it hangs.
        expect(rig.run([["SET", "{b}", "1"]], on: rig.connect(0)), equals: "+OK\r\n")
        rig.advance(milliseconds: 500)
        let term = try require(rig.inspect(2)?.term)
        rig.crash(0)
        rig.crash(1)
        rig.advance(milliseconds: 5000)
        expect(rig.inspect(2)?.term, equals: term)
        expect(rig.inspect(2)?.role, equals: .follower)
    }

    @Test("are told from a process that did not run") func pause() throws {
        let rig = try LoopRig()
        rig.found()
        rig.isDiskSlow = true
        let client = rig.connect()
        expect(rig.run([["SET", "{b}", "1"]], on: client), equals: "")
        rig.pause(milliseconds: 3000)
        expect(rig.counters().hungDisks, equals: 0)
        rig.advance(milliseconds: 400)
        expect(rig.counters().hungDisks, equals: 1)
        rig.isDiskSlow = false
        rig.finishDisk()
        expect(rig.takeReceived(client.id), equals: "+OK\r\n")
    }
}
