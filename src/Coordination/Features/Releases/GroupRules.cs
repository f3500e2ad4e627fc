namespace AspireRedis.Coordination;

/// <summary>Finds the new groups that would repeat or strand the events of an earlier group, or take another service's work.</summary>
/// <remarks>A group that the service already runs is never refused. Otherwise, another service could block its releases.</remarks>
internal sealed class GroupRules(
    string service, ReleaseDeclaration release, GroupWatcher watcher, IGroupDirectory directory, InstanceReports instances)
{
    private readonly List<ServiceGroup> _declared = [.. watcher.OwnGroups.Where(own => own.Classes.Length > 0)];

    public IEnumerable<Fact> Facts
        => _declared.SelectMany(own => own.Classes, (own, name) => new Fact(Fact.Group, own.Group.Group, name, own.Group.Stream));

    public IEnumerable<Comparison> List(List<Fact> facts)
        => _declared is [] ? [] : [new Comparison("the groups", token => CompareAsync(facts, token))];

    /// <summary>Lets the groups keep their former classes. Otherwise, moving a class that two services share would seem a clash.</summary>
    public void AddFormerClasses(List<Fact> facts)
    {
        var former = ClassesIn(facts);
        watcher.OwnGroups = [.. watcher.OwnGroups.Select(own => own with { Classes = [.. own.Classes.Union(former[own.Group])] })];
    }

    private static ILookup<ConsumerGroupRegistration, string> ClassesIn(List<Fact> facts) => facts
        .Where(fact => fact.Kind == Fact.Group)
        .ToLookup(fact => new ConsumerGroupRegistration(fact.Stream, fact.Name), fact => fact.Value);

    private static bool Replaces(ServiceGroup added, ConsumerGroupRegistration dropped, IEnumerable<string> droppedClasses, bool isRecent)
    {
        if (added.IsLeader || dropped.Stream == ServiceGroup.Leaders)
        {
            return false;
        }

        if (added.Group.Stream == dropped.Stream)
        {
            return true;
        }

        // A group often loses one event, and gains another in a later release. Only both at once may be a renamed event.
        if (!isRecent || added.Group.Group != dropped.Group)
        {
            return false;
        }

        // If a handler is still in the code, and has no new event, a condition has only left it out.
        return droppedClasses.Intersect(added.Classes).Any() || droppedClasses.All(name => ClassName.Find(name) is null);
    }

    private static string DescribeReplacement(ServiceGroup added, ConsumerGroupRegistration dropped)
    {
        if (added.Group.Stream != dropped.Stream)
        {
            return $"The group '{dropped.Group}' now handles {added.Group.Stream}, and no longer {dropped.Stream}, whose waiting events "
                + "and timers would be stranded. If the event's name was changed, restore it. "
                + $"If it is another event, add redis.Removed(\"{dropped.Stream}\").";
        }

        return $"The group '{added.Group.Group}' of {dropped.Stream} is new, and '{dropped.Group}' is gone. "
            + $"A new group handles all retained events again. If it does the same work, pass \"{dropped.Group}\" to AddHandler again. "
            + $"If it does other work, add redis.Removed(\"{dropped.Group}\"). "
            + "If the groups belong to different roles of one program, give each role its own Redis:ApplicationName.";
    }

    private async Task<IEnumerable<string>> CompareAsync(List<Fact> facts, CancellationToken cancellationToken)
    {
        var classes = ClassesIn(facts);
        var earlier = classes.Select(ofGroup => ofGroup.Key).ToList();
        if (facts is [])
        {
            // Version 0.2 of the library has stored only the names of the groups.
            var known = await directory.ListKnownAsync(service, cancellationToken).ConfigureAwait(false);
            earlier = known.ConvertAll(group => group.ToRegistration());
        }

        var added = _declared.FindAll(own => !earlier.Contains(own.Group));
        if (added is [])
        {
            return [];
        }

        var elsewhere = await ListGroupsOfAllServicesAsync(cancellationToken).ConfigureAwait(false);
        List<string> differences = [.. added.SelectMany(own => own.FindClashes(elsewhere)).Select(clash => clash.ToString())];
        foreach (var dropped in earlier.Except(watcher.OwnGroups.Select(own => own.Group)))
        {
            var isRecent = elsewhere.Exists(reported => reported.Service == service && reported.Group == dropped);
            var successor = added.Find(own => Replaces(own, dropped, classes[dropped], isRecent));
            if (successor is not null && !release.Removed.Overlaps([dropped.Group, dropped.Stream]))
            {
                differences.Add(DescribeReplacement(successor, dropped));
            }
        }

        return differences;
    }

    // A service that is scaled to zero counts with its last report.
    private async Task<List<ServiceGroup>> ListGroupsOfAllServicesAsync(CancellationToken cancellationToken)
    {
        var reports = await instances.ReadAllAsync(cancellationToken).ConfigureAwait(false);
        var last = reports.GroupBy(report => report.Service).Select(ofService => ofService.MaxBy(report => report.At)!);
        return [.. reports.Where(report => report.IsRunning).Concat(last).SelectMany(RedisGroupDirectory.GroupsOf)];
    }
}
